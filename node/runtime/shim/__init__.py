"""The shim: a small process that owns a node's containers, and outlives the node process.

It forks, watches and reaps processes and keeps their exit codes (`shim`), behind a socket
(`server`, `protocol`). `isolation` separates them from the node, `stdio` carries their streams and
logs, and `sockets` redirects their socket calls. It is forked for every container and must stay
small, so it knows nothing of CRI and imports neither gRPC nor protobuf.
"""
