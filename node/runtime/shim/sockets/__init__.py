"""Redirects `bind` and `connect` to the pod's address where pods share the loopback device.

`outgoing` applies the node's packet rules to those pods. `pod_cuts` filters the sockets of any pod
for `podling chaos cut`.
"""
