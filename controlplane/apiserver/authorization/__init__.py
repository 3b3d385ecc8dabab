"""Authentication and authorization: pure, over objects as dicts.

    authn, authz               a User; the attributes, the decision, the interface of authorisers
    policy_rules, rbac         rules, and the roles and bindings that grant them
    rbac_validation            what is wrong with a role or binding
    escalation                 what writing one takes
    reconciliation             default roles and bindings brought up to date
    bootstrap_policy           the roles and bindings that every cluster has, as data
    pod_references, node_graph which objects the pods of a node need
    node_authorizer            what a kubelet may request
    node_restriction           what it may write
    pod_credentials            which tokens and certificates it may have
    access_reviews             the kinds of authorization.k8s.io
    impersonation              acting as another user

May live here: decisions about callers. Must not: anything that reads the store, the cache or a
socket. `RbacIndex` and `NodeGraph` are kept up to date by their watchers; single objects come
through `authz.Objects`.
"""
