"""The API server's interface to the store, in etcd's terms, and its etcd implementation.

The rest of the server depends only on `interface`. `etcd_storage` implements it over gRPC, and
passes the same contract suite as the other implementations. This package knows keys, revisions and
leases, but not the rules of kinds or the formats of responses.
"""
