"""The pod network of a node: addresses, network namespaces, host ports, routes to other machines.

`pod_network` is the seam that the runtime uses; `router` and `firewall` are what a cluster adds to
a machine as root; `kernel` speaks netlink; `peers` connects machines, and alone knows Kubernetes.
Services and names are not here (`podling.proxy`). See `docs/reference/network.md`.
"""
