"""The service proxy: listens on cluster IPs, node ports and external addresses, and balances.

`routing_table` and `balancer` decide and touch no socket; `listeners` makes the open sockets equal
the table, and `podling.aiokit.relay` carries the bytes; `service_proxy` wires them to the API.
Names are not its business (`podling.proxy.dns`), nor is who is ready (EndpointSlices say that).
"""
