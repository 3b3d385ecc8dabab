"""Simulates a database's roles: the real machine of `operate.databases.plan`, in a modelled world.

world    models the machines, their links, the store, the leases and PostgreSQL
agents   shows that world to both halves of the machine, and carries out their steps
runs     injects the faults of a seed, and checks the guarantees after every tick
"""
