"""Proves that a deployed PostgreSQL outlives its machine with every commit.

`project` is the compose project, and `clients` record what it has acknowledged. `sweep` puts both
through the seeded `faults`.
"""
