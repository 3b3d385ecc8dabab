"""General building blocks for asyncio programs. `portable` holds what differs without Linux.

They cover tasks and the lifecycle of a process, clocks and timers, logging, files, sockets and
relays, HTTP, and TLS with its certificates. `activity`, `cluster_clock` and `links` let tests wait
for a process, move its time and disturb its connections.

Nothing here knows a Kubernetes object, Raft or etcd. This package imports no other Podling package.
"""
