"""Discovery of the API: the legacy documents and the aggregated form. Pure.

    /api /apis /apis/GROUP /api/VERSION /apis/GROUP/VERSION     legacy documents
    /api /apis   as APIGroupDiscoveryList                       everything in two requests

kubectl reads the aggregated form, most Python clients the legacy one; both are made from the
records in the catalog. Source: the Kubernetes document "API concepts: discovery", and the types
apidiscovery.k8s.io/v2 and meta/v1 APIResourceList.
"""

import base64
import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from podling.controlplane.apiserver.discovery.remote import RemoteVersions
from podling.controlplane.apiserver.request import negotiation
from podling.controlplane.apiserver.request.negotiation import Shape
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Names, Resource, Subresource
from podling.kube.encoding import kept_json
from podling.kube.kinds import BUILT_IN, Kind
from podling.kube.objects import versions
from podling.kube.objects.meta import Object

AGGREGATED_API_VERSION = f"{negotiation.DISCOVERY_GROUP}/v2"
BUILT_IN_GROUPS = frozenset(kind.group for kind in BUILT_IN)
BUILT_IN_PRIORITY, CUSTOM_PRIORITY, VERSION_PRIORITY = 17000, 1000, 100
"""The priorities by which this server's groups and versions are ordered among aggregated ones."""


@dataclass(frozen=True, slots=True)
class Document:
    """A discovery response, which is constant until the set of served kinds changes."""

    content_type: str
    body: bytes
    etag: str
    """The value of the ETag header, including its quotes."""
    cache_control: str = ""
    """The value of the Cache-Control header, if clients may keep the document."""


class Discovery:
    """Builds the discovery documents of a catalog, each on its first request."""

    def __init__(self, catalogue: Catalogue, remote: RemoteVersions | None = None) -> None:
        """`remote` are the aggregated group versions, which hide the catalog's of the same name."""
        self._catalogue = catalogue
        self._remote = remote or RemoteVersions()
        self._merged = self._remote.all
        """The state of `remote` that the cached documents show."""
        self._documents: dict[tuple[str, str], Document] = {}
        catalogue.subscribe(lambda old, new: self._documents.clear())

    def answer(self, path: str, accept: str) -> Document | None:
        """The document at `path` (without trailing slash), or None if it is no discovery path.

        `accept` is the request's header. Raises errors.NotAcceptable.
        """
        if self._merged is not self._remote.all:
            self._merged = self._remote.all
            self._documents.clear()
        parts = path.strip("/").split("/")
        aggregated = path in ("/api", "/apis")
        make = self._legacy(parts)
        if make is None:
            return None
        shapes = negotiation.DISCOVERY_SHAPES if aggregated else negotiation.ONLY_PLAIN
        accepted = negotiation.negotiate(accept, shapes, negotiation.OBJECT_TYPES)
        if accepted.shape is Shape.DISCOVERY:
            return self._document(path, accepted.content_type, lambda: self._aggregated(path))
        # As every other object, it is made into what the client takes on its way out.
        return self._document(path, negotiation.JSON, make)

    def paths(self) -> list[str]:
        """Return the URL paths of all discovery documents."""
        kinds = {resource.kind for resource in self._catalogue}
        versions = {f"/apis/{kind.api_version}" for kind in kinds if kind.group}
        versions |= {f"/apis/{group}/{version}" for group, version in self._remote.all}
        groups = [f"/apis/{group}" for group in self._groups()]
        return ["/api", *(f"/api/{one}" for one in self._versions("")), "/apis", *groups, *versions]

    def _document(self, path: str, content_type: str, make: Callable[[], Object]) -> Document:
        key = path, content_type
        if key not in self._documents:
            body = kept_json.dumps(make())
            etag = hashlib.sha256(body).hexdigest()
            self._documents[key] = Document(content_type, body, f'"{etag}"')
        return self._documents[key]

    def _legacy(self, parts: Sequence[str]) -> Callable[[], Object] | None:
        match parts:
            case ["api"]:
                return self._core_versions
            case ["apis"]:
                return self._group_list
            case ["api", version] if self._of("", version):
                return lambda: _resource_list(self._of("", version))
            case ["apis", group] if group and self._versions(group):
                return lambda: self._group(group, with_type=True)
            case ["apis", group, version] if group and self._of(group, version):
                return lambda: _resource_list(self._of(group, version))
        return None

    def _groups(self) -> list[str]:
        """Return the API groups other than the core group, in the order in which clients try
        them.
        """
        priorities = {
            group: BUILT_IN_PRIORITY if group in BUILT_IN_GROUPS else CUSTOM_PRIORITY
            for group in self._catalogue.groups()
            if group
        }
        for (group, _), each in sorted(self._remote.all.items()):
            priorities[group] = max(priorities.get(group, 0), each.group_priority)
        return sorted(priorities, key=lambda group: -priorities[group])

    def _versions(self, group: str) -> list[str]:
        """Return the versions of a group, the preferred one first."""
        found = {each.kind.version: VERSION_PRIORITY for each in self._catalogue.in_group(group)}
        for (other, version), each in self._remote.all.items():
            if other == group:
                found[version] = each.version_priority
        return sorted(found, key=lambda version: (-found[version], versions.priority(version)))

    def _of(self, group: str, version: str) -> list[Resource]:
        return [each for each in self._catalogue.in_group(group) if each.kind.version == version]

    def _core_versions(self) -> Object:
        # Without addresses clients stay with this server, as they should.
        return {
            "kind": "APIVersions",
            "versions": self._versions(""),
            "serverAddressByClientCIDRs": [],
        }

    def _group_list(self) -> Object:
        groups = [self._group(group) for group in self._groups()]
        return {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}

    def _group(self, group: str, *, with_type: bool = False) -> Object:
        versions = [
            {"groupVersion": f"{group}/{version}", "version": version}
            for version in self._versions(group)
        ]
        typed = {"kind": "APIGroup", "apiVersion": "v1"} if with_type else {}
        return {**typed, "name": group, "versions": versions, "preferredVersion": versions[0]}

    def _aggregated(self, path: str) -> Object:
        groups = [""] if path == "/api" else self._groups()
        return {
            "kind": Shape.DISCOVERY.value,
            "apiVersion": AGGREGATED_API_VERSION,
            "metadata": {},
            "items": [self._aggregated_group(group) for group in groups],
        }

    def _aggregated_group(self, group: str) -> Object:
        return {
            "metadata": {"name": group} if group else {},
            "versions": [self._aggregated_version(group, each) for each in self._versions(group)],
        }

    def _aggregated_version(self, group: str, version: str) -> Object:
        if remote := self._remote.all.get((group, version)):
            freshness = "Stale" if remote.stale else "Current"
            return {"version": version, "resources": remote.resources, "freshness": freshness}
        by_name = sorted(self._of(group, version), key=lambda each: each.kind.plural)
        resources = list(map(_aggregated_resource, by_name))
        return {"version": version, "resources": resources, "freshness": "Current"}


def _resource_list(resources: Sequence[Resource]) -> Object:
    shown = []
    for resource in resources:
        shown.append(_resource(resource))
        shown += [_subresource(resource.kind, part) for part in resource.served_subresources]
    return {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": resources[0].kind.api_version,
        "resources": sorted(shown, key=lambda each: each["name"]),
    }


def _names(names: Names) -> Object:
    """Short names and categories, left out where there are none."""
    lists = {"shortNames": names.short, "categories": names.categories}
    return {field: list(each) for field, each in lists.items() if each}


def _resource(resource: Resource) -> Object:
    shown: Object = {
        "name": resource.kind.plural,
        "singularName": resource.names.singular,
        "namespaced": resource.kind.namespaced,
        "kind": resource.kind.kind,
        "verbs": list(resource.verbs),
        **_names(resource.names),
    }
    if resource.is_stored:
        shown["storageVersionHash"] = _storage_version_hash(resource.stored.kind)
    return shown


def _storage_version_hash(kind: Kind) -> str:
    """Return the hash of the kind's storage version, which storage migrators watch.

    >>> from podling.kube.kinds import POD
    >>> _storage_version_hash(POD)
    'xPOwRZ+Yhw8='
    """
    digest = hashlib.sha256(f"{kind.group}/{kind.version}/{kind.kind}".encode()).digest()
    return base64.b64encode(digest[:8]).decode()


def _subresource(kind: Kind, part: Subresource) -> Object:
    shown: Object = {
        "name": f"{kind.plural}/{part.name}",
        "singularName": "",
        "namespaced": kind.namespaced,
        "kind": part.kind,
        "verbs": list(part.verbs),
    }
    if part.api_version != kind.api_version:
        shown |= {"group": part.group, "version": part.version}
    return shown


def _aggregated_resource(resource: Resource) -> Object:
    kind = resource.kind
    shown: Object = {
        "resource": kind.plural,
        "responseKind": {"group": kind.group, "version": kind.version, "kind": kind.kind},
        "scope": "Namespaced" if kind.namespaced else "Cluster",
        "singularResource": resource.names.singular,
        "verbs": list(resource.verbs),
        **_names(resource.names),
    }
    if resource.served_subresources:
        shown["subresources"] = [
            {
                "subresource": part.name,
                "responseKind": {"group": part.group, "version": part.version, "kind": part.kind},
                "verbs": list(part.verbs),
            }
            for part in sorted(resource.served_subresources, key=lambda part: part.name)
        ]
    return shown
