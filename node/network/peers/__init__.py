"""Connects the pods of this machine with those of other machines.

`peer_network` follows the Node objects and drives one of two backends. With a router, `routes` uses
the kernel: VXLAN, or plain routes where they work. In loopback mode, `links` keeps one mutual TLS
connection to each peer, which is a `link` with many `streams`.
"""
