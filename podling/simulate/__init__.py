"""Simulated disks, sockets and processes, which components receive in place of the real ones.

Each class here implements the same interface as its real counterpart and passes the same contract
test suite. The package is shipped because users run simulations too. In a real cluster, only hollow
nodes use it.
"""
