"""The catalog of served resources, which changes at run time as CRDs come and go."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.kinds import Kind

#: Called after a change with the resources that were removed and those that were added.
OnChange = Callable[[Sequence[Resource], Sequence[Resource]], None]


class Catalogue:
    """Looks up served resources by URL path or by kind."""

    def __init__(self, resources: Iterable[Resource] = ()) -> None:
        self._by_path: dict[tuple[str, str, str], Resource] = {}
        self._by_kind: dict[tuple[str, str], Resource] = {}
        self._by_group: dict[str, dict[tuple[str, str], Resource]] = {}
        self._subscribers: list[OnChange] = []
        self.replace((), resources)

    def __iter__(self) -> Iterator[Resource]:
        return iter(tuple(self._by_path.values()))

    def groups(self) -> list[str]:
        """The names of all groups, in the order in which they were first served."""
        return list(self._by_group)

    def in_group(self, group: str) -> list[Resource]:
        """The resources of one group, in all its versions."""
        return list(self._by_group.get(group, {}).values())

    def find(self, group: str, version: str, plural: str) -> Resource | None:
        """The resource that a URL path names."""
        return self._by_path.get((group, version, plural))

    def find_kind(self, api_version: str, kind: str) -> Resource | None:
        """The resource whose objects have this `apiVersion` and `kind`."""
        return self._by_kind.get((api_version, kind))

    def of(self, kind: Kind) -> Resource:
        """The resource of a kind that is known to be served. Raises KeyError."""
        return self._by_path[kind.group, kind.version, kind.plural]

    def replace(self, old: Iterable[Resource], new: Iterable[Resource]) -> None:
        """Replace the resources `old` with `new` in one step. Pass all versions of a kind
        together.
        """
        old, new = tuple(old), tuple(new)
        for resource in old:
            kind = resource.kind
            self._by_path.pop((kind.group, kind.version, kind.plural), None)
            self._by_kind.pop((kind.api_version, kind.kind), None)
            self._by_group.get(kind.group, {}).pop((kind.version, kind.plural), None)
        for resource in new:
            kind = resource.kind
            self._by_path[kind.group, kind.version, kind.plural] = resource
            self._by_kind[kind.api_version, kind.kind] = resource
            self._by_group.setdefault(kind.group, {})[kind.version, kind.plural] = resource
        for resource in old:
            if not self._by_group.get(resource.kind.group):
                self._by_group.pop(resource.kind.group, None)
        for changed in self._subscribers:
            changed(old, new)

    def subscribe(self, changed: OnChange) -> None:
        """Call `changed` whenever resources are added or removed."""
        self._subscribers.append(changed)
