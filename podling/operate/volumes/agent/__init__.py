"""The machine agent's HTTP routes for creating, copying, moving and backing up volumes, and the
clients that call them.
"""
