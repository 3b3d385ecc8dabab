"""The service mesh, which runs in the node process instead of in sidecars.

`catalog` follows Services, namespaces and routes, and `plans` translates them, both in the leading
replica (`controller`) and on each node (`node_mesh`). A node takes the connections to a meshed
Service from the service proxy, and serves them by request (`http_calls`) or whole (`tcp_calls`).
Calls to other machines go through `dialing` and `tunnel_server`, with certificates that
`identities` requests from the `signer`. Only `names`, `activation` and `switch` are always loaded.
"""
