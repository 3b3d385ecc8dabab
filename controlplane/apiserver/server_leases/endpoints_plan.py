"""Plans the writes that make the Endpoints of `kubernetes` list the live API servers. Pure.

The Endpoints repeat the EndpointSlices, for clients that do not read those.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping

from podling.controlplane.apiserver.server_leases.lease_keys import Endpoint
from podling.controlplane.apiserver.server_leases.slice_plan import (
    PORT_NAME,
    SERVICE,
    Create,
    Replace,
    Write,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

LABELS = {"endpointslice.kubernetes.io/skip-mirror": "true"}
"""Turns mirroring off, because the server writes the EndpointSlices itself."""


def concerns(name: str, labels: Mapping[str, str]) -> bool:
    del labels
    return name == SERVICE


def plan(living: Collection[Endpoint], found: Iterable[Object]) -> list[Write]:
    """Plan the writes, given the current Endpoints that `concerns` selects in `found`."""
    subsets = _subsets(living)
    now = next(iter(found), None)
    if now is None:
        metadata = {"name": SERVICE, "labels": LABELS}
        return [Create({"metadata": metadata, "subsets": subsets})] if subsets else []
    labels = meta.labels(now)
    if (now.get("subsets") or []) == subsets and labels.items() >= LABELS.items():
        return []
    metadata = {**now["metadata"], "labels": {**labels, **LABELS}}
    return [Replace({**now, "metadata": metadata, "subsets": subsets})]


def _subsets(living: Collection[Endpoint]) -> list[Object]:
    """Return the Endpoints subsets of the live servers, one for each port."""
    addresses: dict[int, list[Object]] = defaultdict(list)
    for endpoint in sorted(set(living)):
        addresses[endpoint.port].append({"ip": endpoint.address})
    return [
        {"addresses": found, "ports": [{"name": PORT_NAME, "port": port, "protocol": "TCP"}]}
        for port, found in sorted(addresses.items())
    ]
