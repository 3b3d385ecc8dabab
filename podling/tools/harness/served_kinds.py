"""Finds kinds by the names that kubectl accepts, such as `deploy` or `greetings.example.com`."""

from collections.abc import Iterator

from podling.cluster.clients.admin_client import AdminClient
from podling.kube import kinds
from podling.kube.client.discovery import AGGREGATED
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object


class UnknownKind(LookupError):
    """The cluster serves no kind of that name."""


def named(api: AdminClient, name: str) -> Kind:
    """Return the preferred version of the kind with this name. Raises UnknownKind."""
    wanted, _, group = name.lower().partition(".")
    for kind, names in _served(api):
        if wanted in names and group in ("", kind.group, f"{kind.version}.{kind.group}"):
            return kind
    raise UnknownKind(f"the cluster has no resource type {name!r}")


def of(api: AdminClient, obj: Object) -> Kind:
    """Return the kind of a manifest. Raises UnknownKind."""
    wanted = obj.get("apiVersion", ""), obj.get("kind", "")
    served = (kind for kind, _ in _served(api) if (kind.api_version, kind.kind) == wanted)
    if kind := kinds.find_kind(*wanted) or next(served, None):
        return kind
    raise UnknownKind(f"the cluster has no kind {wanted[1]!r} in version {wanted[0]!r}")


def _served(api: AdminClient) -> Iterator[tuple[Kind, set[str]]]:
    for path in ("/api", "/apis"):
        for group in api.request("GET", path, accept=AGGREGATED)["items"]:
            for version in group["versions"]:
                for each in version.get("resources") or ():
                    kind = Kind(
                        group["metadata"].get("name", ""),
                        version["version"],
                        (each.get("responseKind") or {}).get("kind", ""),
                        each["resource"],
                        each["scope"] == "Namespaced",
                    )
                    names = {kind.plural, kind.kind.lower(), each.get("singularResource", "")}
                    yield kind, names.union(each.get("shortNames") or ()) - {""}
