"""The names and numbers of the mesh that other parts need without loading it. Pure."""

PREFIX = "mesh.podling.io/"
ALLOWED_CALLERS = "allowed-callers"
MARKER = "kube-system/podling-mesh"
"""The Service that exists while the mesh is in use. It tells the nodes, which watch Services."""
ROUTE_KINDS = "podling.io/route-kinds"
"""The marker's annotation that lists the kinds of routes which nodes must watch."""
CONTROLLER = "podling.io/mesh"
"""The controller's name in the status of a route, and the name of the signer."""
TUNNEL_PORT = 10252
