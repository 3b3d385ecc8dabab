"""Keeps the catalogue in a ConfigMap, which machines that are only nodes may read but not write."""

import contextlib
from collections.abc import Callable
from typing import Final

from podling.cluster.identity.credentials import MACHINES
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import AlreadyExists, ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.operate.images import catalogue
from podling.operate.images.catalogue import Catalogue, CatalogueError

NAMESPACE: Final = "kube-system"
CONFIG_MAP: Final = "podling-images"
KEY: Final = "images.json"
ERRORS: Final = (ApiError, TransportError, CatalogueError, OSError)
"""What the functions of this module and the image store raise."""

_RBAC: Final = "rbac.authorization.k8s.io"
_METADATA: Final = {"name": CONFIG_MAP, "namespace": NAMESPACE}


async def read(client: Client) -> Catalogue:
    return of(await _get(client))


async def edit(client: Client, change: Callable[[Catalogue], Catalogue]) -> Catalogue:
    """Apply a change to the latest catalogue, and return the result once it is committed."""
    while True:
        stored = await _get(client)
        before = of(stored)
        if (after := change(before)) == before:
            return before
        data = {"data": {KEY: after.encode()}}
        with contextlib.suppress(Conflict, AlreadyExists):
            if stored is None:
                await client.create(kinds.CONFIG_MAP, {"metadata": {**_METADATA}} | data)
            else:
                await client.update(kinds.CONFIG_MAP, stored | data)
            return after


async def let_machines_read(client: Client) -> None:
    rule = {
        "apiGroups": [""],
        "resources": ["configmaps"],
        "resourceNames": [CONFIG_MAP],
        "verbs": ["get", "list", "watch"],
    }
    binding = {
        "roleRef": {"apiGroup": _RBAC, "kind": "Role", "name": CONFIG_MAP},
        "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": MACHINES}],
    }
    for kind, fields in ((kinds.ROLE, {"rules": [rule]}), (kinds.ROLE_BINDING, binding)):
        with contextlib.suppress(AlreadyExists):
            await client.create(kind, {"metadata": {**_METADATA}, **fields})


def of(config_map: Object | None) -> Catalogue:
    if config_map is None:
        return Catalogue()
    return catalogue.decode((config_map.get("data") or {}).get(KEY, ""))


async def _get(client: Client) -> Object | None:
    try:
        return await client.get(kinds.CONFIG_MAP, CONFIG_MAP, NAMESPACE)
    except NotFound:
        return None
