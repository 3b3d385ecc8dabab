"""Gateway API: Gateways, ListenerSets, HTTPRoutes, GRPCRoutes and the objects that they refer to.

`translation` turns the objects into the HTTP proxy's table and into conditions, with the help of
the other pure modules. `sources` feeds it from informers. `controller` runs it in the leading
replica to write statuses and Services, and `node_sites` runs it on every node to serve requests.
"""
