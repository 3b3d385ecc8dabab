"""The shim: the small process that owns a node's pods, and outlives the agent that uses it.

It forks, watches and reaps processes, writes their logs and keeps their exit codes (`shim`),
behind a socket (`server`, `protocol`). `mount_plan` and `protocol` are pure. Must not: import gRPC
or protobuf, or know of CRI; this process is forked for every container, so it stays
small.
"""
