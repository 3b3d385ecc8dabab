"""The pod network of a node: addresses, network namespaces, host ports, routes to other machines.

`pod_network` is the interface that the runtime uses. `router` and `firewall` are what a cluster
adds to a machine as root, and `kernel` speaks netlink. `peers` connects machines, and is the only
part that watches Kubernetes objects. The service proxy and DNS are in `podling.proxy`. See
`docs/reference/network.md`.
"""
