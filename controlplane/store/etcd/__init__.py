"""The store's frontend for etcd clients.

It has etcd's services as plain objects (`rpc_*`) that use no gRPC library, the adapter and the
listener that bind them to one, and the HTTP endpoints for probes.
"""
