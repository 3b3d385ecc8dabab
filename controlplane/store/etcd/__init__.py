"""The store's frontend for etcd clients.

It has etcd's services as plain objects (`rpc_*`) that know no transport, the adapter and the
listener that serve them over gRPC, and the HTTP endpoints for probes.
"""
