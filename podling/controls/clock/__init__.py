"""Advancing a cluster's time, and waiting until it is idle.

A process starts with only `wiring` and `names`. `control` serves the HTTP paths; `stepping` takes
the steps, each of which every process carries out as a `member`, remote ones through `sockets`.
"""
