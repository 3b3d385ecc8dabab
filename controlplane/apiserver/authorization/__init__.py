"""Authorization: pure decisions about what a user may do.

    authz                       request attributes, decisions and the authorizer interface
    policy_rules, rbac          RBAC rules, and the roles and bindings that grant them
    bootstrap_policy            the default roles and bindings, as data
    reconciliation              brings the default roles and bindings up to date
    pod_references, node_graph  the objects that the pods of each node need
    node_authorizer             the Node authorizer, for kubelets
    access_reviews              the review kinds of authorization.k8s.io
    impersonation               acting as another user

Nothing here reads the store, the cache or a socket. The watch cache keeps `RbacIndex` and
`NodeGraph` up to date, and single objects come through `authz.Objects`.
"""
