"""The MVCC key-value store behind the etcd v3 API.

This package holds etcd's data model and semantics, and its gRPC frontend. Keys and values are
opaque bytes, and nothing here knows of Kubernetes. A running member leaves consensus and its data
directory to `replica`. `offline/` inspects and restores that directory without a member.

Each layer imports only those below it:

* `store_server`: the wiring of one member.
* `etcd/`: the gRPC frontend. `messages` (our values <-> protobuf), `rpc_*`, `grpc_listener`.
* `store`: the asynchronous facade, from decoded request to response, without any transport.
* `housekeeping`, `authentication` (with `token_providers`), `alarms`: parts of the facade, which
  reach the replicas through `proposer`.
* `machine/`: the replicated state. Pure: no clock, rng, sockets or asyncio.
* Shared types: `requests`, `auth_requests`, `key_values`, `errors`; `client_calls` counts calls.
"""
