"""API discovery: lists the built-in and custom kinds that an API server serves."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

import orjson

from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind

AGGREGATED: Final = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


@dataclass(frozen=True, slots=True)
class ServedKind:
    """One version of a served kind, and the verbs that it supports."""

    kind: Kind
    verbs: frozenset[str]


async def served_kinds(client: Client) -> list[ServedKind]:
    """Return all served kinds, with each kind's preferred version first.

    Raises ApiError or TransportError.
    """
    found: list[ServedKind] = []
    for path in ("/api", "/apis"):
        response = await client.raw("GET", path, accept=AGGREGATED)
        try:
            found += _kinds(orjson.loads(response.body)["items"])
        except (KeyError, TypeError, ValueError) as error:
            raise TransportError(f"GET {path}: no discovery document: {error!r}") from error
    return found


def _kinds(groups: Iterable[Mapping[str, Any]]) -> Iterator[ServedKind]:
    for group in groups:
        for version in group["versions"]:
            for resource in version.get("resources") or ():
                kind = Kind(
                    group["metadata"].get("name", ""),
                    version["version"],
                    resource["responseKind"]["kind"],
                    resource["resource"],
                    resource["scope"] == "Namespaced",
                )
                yield ServedKind(kind, frozenset(resource["verbs"]))
