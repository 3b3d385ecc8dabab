"""What Ingress, Gateway API and the mesh share: the path from objects to the HTTP proxy's table.

Each of them translates its objects twice, with the same pure code. In the leading replica, a
controller writes statuses and Events, creates the Service that gives it an address (`entrances`),
and lets nodes read the Secrets that it refers to (`grants`). On every node, the result goes to
`node_proxy`, which adds the endpoints (`backends`) and serves it.
"""
