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


@dataclass(frozen=True, slots=True)
class Discovered:
    """What an API server's discovery documents list."""

    kinds: list[ServedKind]
    stale: list[str]
    """The group versions whose aggregated servers are unavailable; their kinds are as last seen."""


async def served_kinds(client: Client) -> list[ServedKind]:
    """Return all served kinds, with each kind's preferred version first.

    Raises ApiError or TransportError.
    """
    return (await discover(client)).kinds


async def discover(client: Client) -> Discovered:
    """Like `served_kinds`, but also says for which group versions the kinds are not known."""
    found = Discovered([], [])
    for path in ("/api", "/apis"):
        response = await client.raw("GET", path, accept=AGGREGATED)
        try:
            groups = orjson.loads(response.body)["items"]
            found.kinds.extend(_kinds(groups))
            found.stale.extend(
                f"{group['metadata'].get('name', '')}/{version['version']}"
                for group in groups
                for version in group["versions"]
                if version.get("freshness") == "Stale"
            )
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
                    (resource.get("responseKind") or {}).get("kind", ""),
                    resource["resource"],
                    resource["scope"] == "Namespaced",
                )
                yield ServedKind(kind, frozenset(resource.get("verbs") or ()))
