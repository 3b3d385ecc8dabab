"""The default roles and bindings of Kubernetes 1.37, as tables.

    cluster_roles       for users and cluster components
    controller_roles    for each controller, by the name of its service account
    namespace_roles     for single namespaces
    policy              turns the tables into objects, and adds what Podling's processes need

Source: the Kubernetes document "Using RBAC Authorization", and `kubectl get clusterroles -o yaml`
of 1.37 with its default feature gates.
"""
