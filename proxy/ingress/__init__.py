"""The built-in Ingress controller.

`reading` and `annotations` parse one Ingress, and `merging` combines all of them into a table; they
are pure. `controller` runs in the leading replica, and `ingress_proxy` on every node.
"""
