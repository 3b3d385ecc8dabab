"""The service mesh, which runs in the node process instead of in sidecars.

`catalog` follows Services, namespaces and routes, and `plans` translates them, both in the leading
replica (`controller`) and on each node (`node_mesh`). A node takes the connections to a meshed
Service from the service proxy, and serves them by request (`http_calls`) or whole (`tcp_calls`).
Calls to other machines go through `dialing` and `tunnel_server`, with certificates that
`identities` requests from the `signer`. Only `names`, `activation` and `switch` are always loaded.

* One marker Service tells the nodes to load the mesh, because a label on each Service would be lost
  in `kubectl replace`.
* HTTP is handled on the caller's node, to which retries and circuit breakers belong. The tunnel
  carries only bytes, so it serves databases too. Each connection has its own, so TCP does the flow
  control.
* The client's certificate names a ServiceAccount, and the server's names its node. A node holds the
  keys of all its pods anyway, and its name is the stricter check.
* The mesh has its own CA, so no other server accepts its certificates by mistake.
  PodCertificateRequests would need a volume in each pod.
* Rules for callers narrow the compiled NetworkPolicies. Generated policy objects could not select
  by ServiceAccount, and would widen other policies, since those add up.
"""
