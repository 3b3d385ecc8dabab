"""Makes Services reachable from a node: `services` balances connections, `dns` resolves names.

The two never import each other. Both watch Services and EndpointSlices through `podling.kube`.
"""
