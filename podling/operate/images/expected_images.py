"""Finds the packed and shared images that a cluster counts on, which its backup does not hold."""

import contextlib

from podling.cluster.clients.admin_client import AdminClient
from podling.kube import kinds
from podling.kube.objects.errors import NotFound
from podling.node.images import packed_names
from podling.operate.images import collection, stored_catalogue
from podling.operate.images.stored_catalogue import CONFIG_MAP, NAMESPACE


def find(client: AdminClient) -> set[str]:
    """Return the shared loaded images, and the packed ones that a workload or release names.

    Raises Unreachable, ApiError and CatalogueError.
    """
    names = set[str]()
    with contextlib.suppress(NotFound):
        stored = client.request("GET", kinds.CONFIG_MAP.path(NAMESPACE, CONFIG_MAP))
        names = {
            name
            for name in stored_catalogue.of(stored).images
            if not packed_names.is_reserved(name)
        }
    for kind, selector in collection.SOURCES:
        path = f"{kind.path()}?labelSelector={selector}"
        names |= collection.names_in(client.request("GET", path))
    return names
