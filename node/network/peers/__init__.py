"""Connects the pods of this machine with those of other machines.

`peer_network` follows the Node objects and drives one of three backends. With a router, `routes`
uses the kernel: VXLAN, or plain routes where they work. The other two keep a `tls_link` to each
peer. With a router and encryption, `tunnels` sends IP packets over it. In loopback mode, `links`
makes it a `link` with many `streams`.
"""
