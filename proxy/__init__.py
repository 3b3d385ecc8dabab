"""Carries traffic to Services and pods, and decides which of it is allowed.

    services    balances connections to cluster IPs, node ports and external addresses
    dns         resolves the cluster's names
    policy      compiles NetworkPolicies, and keeps a node's rules up to date
    http_core   is the HTTP proxy, which knows no Kubernetes object
    routes      holds what the next three share to configure that proxy
    ingress     implements Ingress
    gateway     implements Gateway API
    mesh        implements the service mesh, without sidecars

Traffic flows through the node processes, while the controllers that write statuses run in the
leading replica. `recorded_view` and the modules beside these packages serve several of them.
"""
