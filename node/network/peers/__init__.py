"""Connects the pods of this machine with those of other machines.

`peer_network` follows the Node objects and drives one of two backends. With a router, `routes` has
the kernel do it: VXLAN, or plain routes where they work. In loopback mode, `links` keeps one
mutually authenticated connection to each peer, which is a `link` with many `streams`.
"""
