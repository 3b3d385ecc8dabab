"""Advancing a cluster's time, and waiting until it is idle.

`wiring` is all that a process loads at its start. `control` serves the HTTP paths; `stepping` takes
the steps, each of which every process carries out as a `member`, remote ones through `sockets`.
"""
