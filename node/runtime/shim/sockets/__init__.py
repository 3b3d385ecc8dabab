"""Redirects the socket calls of pods that share the machine's network.

`seccomp` intercepts the calls, and `socket_keeper` handles them. `pod_sockets` chooses the real
addresses for `bind` and `connect`, and `datagrams` sends and receives on a pod's behalf. `outgoing`
applies the node's packet rules, and `pod_cuts` implements `podling chaos cut`. `trial` detects what
the machine allows, and `lent_sockets` is the fallback without pidfd_getfd(2). `ipv6_ports` gives
each pod its own ports on ::1. `receiver` reads seccomp notifications before a signal can cancel
them, and lets the calls of established connections proceed. `port_holders` knows which port a pod
asked for when it got a low or moved one. For the pods of a project's user, `machine_servers` keeps
them from the machine's own servers, and `detours` refuses the calls that would not be intercepted.
"""
