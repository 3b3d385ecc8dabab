"""The API server's interface to the store, in etcd's terms, and two implementations of it.

The rest of the server reaches the store through `interface`. `etcd_storage` implements it over gRPC
and `memory_storage` without a disk; all implementations pass the same contract suite. `encoded`
converts between objects and stored values. This package knows keys, revisions and leases, but not
the rules of kinds.
"""
