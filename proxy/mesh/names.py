"""The names and numbers of the mesh that other parts need without loading it. Pure."""

from collections.abc import Mapping

PREFIX = "mesh.podling.io/"
ALLOWED_CALLERS = "allowed-callers"
MARKER = "kube-system/podling-mesh"
"""The Service that exists while the mesh is in use. It tells the nodes, which watch Services."""
ROUTE_KINDS = "podling.io/route-kinds"
"""The marker's annotation that lists the kinds of routes which nodes must watch."""
CONTROLLER = "podling.io/mesh"
"""The controller's name in the status of a route, and the name of the signer."""
TUNNEL_PORT = 10252
RESTRICTS = "podling.io/restricts-callers"
"""The marker's label that says whether nodes must filter packets for callers' rules."""
NEVER_MESHED = frozenset({"default/kubernetes", "kube-system/kube-dns", MARKER})
"""The cluster's own Services, which an annotation on their namespace must not break."""


def restricts_callers(marker_labels: Mapping[str, str] | None) -> bool:
    return (marker_labels or {}).get(RESTRICTS) == "true"
