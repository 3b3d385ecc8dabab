"""The shim: a small process that owns a node's containers, and outlives the node process.

It forks, watches and reaps processes, writes their logs and keeps their exit codes (`shim`), behind
a socket (`server`, `protocol`). `mount_plan` and `protocol` are pure. It is forked for every
container and must stay small, so it knows nothing of CRI and imports neither gRPC nor protobuf.
"""
