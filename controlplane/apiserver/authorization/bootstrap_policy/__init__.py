"""The roles and bindings that every cluster has, as Kubernetes 1.37 makes them.

    cluster_roles       for people and for the components of a cluster
    controller_roles    for each control loop, by the name of its service account
    namespace_roles     for single namespaces
    policy              all of it as objects, with what Podling's own processes need besides

May live here: tables, and what turns them into objects. Source: the default roles and bindings of
the Kubernetes document "Using RBAC Authorization", and `kubectl get clusterroles -o yaml` of 1.37
with its default feature gates.
"""
