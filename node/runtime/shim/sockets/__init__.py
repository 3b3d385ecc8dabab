"""Redirects the socket calls of pods that share the machine's network.

`seccomp` intercepts the calls, and `socket_keeper` handles them. `pod_sockets` decides where a
socket is bound and what it calls, and `datagrams` sends and receives in a pod's place. `outgoing`
applies the node's packet rules, and `pod_cuts` carries out `podling chaos cut`. `trial` finds out
what the machine allows, and `lent_sockets` makes up for a missing pidfd_getfd(2).
`ipv6_ports` gives each pod its own ::1. `receiver` protects waiting calls from signals, and lets
those of established connections proceed.
"""
