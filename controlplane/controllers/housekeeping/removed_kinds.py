"""Distinguishes a custom kind whose CRD was deleted from a kind that never existed.

Neither is served, so an owner of such a kind cannot be looked up. But the API server removes a CRD
only after all of its objects, so owners of a deleted kind are known to be gone. The dependents of
an unknown kind must be left alone, as upstream does.

The custom kinds that own something are recorded in a ConfigMap, so that the next leader finishes
what this one began. Its keys are CRD names, and its values are their kinds.
"""

import asyncio
import logging
from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.relations import Subscriptions
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import Forbidden, NotFound
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

NAMESPACE: Final = "kube-system"
RECORD: Final = "garbage-collector-owner-kinds.v1"
KEPT_SECONDS: Final = 600.0
"""Seconds for which a leader remembers a deleted kind, which is ample time to visit its
dependents.
"""
_BY_KIND: Final = "group-kind"

GroupKind = tuple[str, str]


class RemovedKinds:
    """Tracks which owner kinds have lost their CRD, for one leadership term of the garbage
    collector.
    """

    def __init__(self, context: ControllerContext) -> None:
        self._client = context.client
        self._definitions = context.informers.informer(kinds.CUSTOM_RESOURCE_DEFINITION)
        self._definitions.add_index(_BY_KIND, _index_by_kind)
        self._subscriptions = Subscriptions()
        self._lock = asyncio.Lock()
        self._recorded: dict[str, str] | None = None
        """The data of the ConfigMap, once it has been read."""
        self._removed: dict[GroupKind, tuple[str, float]] = {}
        """For each removed kind, its CRD's name and the loop time when it was found missing; oldest
        first.
        """
        self._obsolete: set[str] = set()
        """Keys to drop from the ConfigMap with its next write."""

    async def start(self) -> None:
        await self._subscriptions.add(self._definitions, self._definition_changed)

    def stop(self) -> None:
        self._subscriptions.end()

    async def record(self, kind: Kind) -> None:
        """Note that an object of this kind is an owner. Raises ApiError or TransportError."""
        name = f"{kind.plural}.{kind.group}"
        if not self._definitions.resource_version(name):
            return
        async with self._lock:
            recorded = await self._load()
            self._obsolete.discard(name)
            if recorded.get(name) == kind.kind:
                return
            obsolete, self._obsolete = self._obsolete, set()
            try:
                await self._write(name, kind.kind, dict.fromkeys(sorted(obsolete)))
            except Forbidden as error:
                # A quota or a policy must not stop the collection, which works without the record.
                log.warning("the owner kind %s was not recorded: %s", name, error)
            for each in obsolete:
                recorded.pop(each, None)
            recorded[name] = kind.kind

    async def is_removed(self, api_version: str, kind: str) -> bool:
        """Whether the kind had a CRD that has been deleted. Raises ApiError or TransportError."""
        async with self._lock:
            await self._load()
        group = api_version.rpartition("/")[0]
        removed = self._removed.get((group, kind))
        if removed is None or self._definitions.count_by_index(_BY_KIND, f"{group}/{kind}"):
            return False
        # The cache may lag behind a definition that was created again.
        try:
            await self._client.get(kinds.CUSTOM_RESOURCE_DEFINITION, removed[0])
        except NotFound:
            return True
        return False

    def _definition_changed(self, name: str) -> None:
        if not self._definitions.resource_version(name):
            for last in self._definitions.states(name):
                self._note_removed(name, _kind_of(last))

    def _note_removed(self, name: str, kind: str) -> None:
        now, key = asyncio.get_running_loop().time(), (name.partition(".")[2], kind)
        self._removed.pop(key, None)
        self._removed[key] = (name, now)
        while True:
            oldest, (definition, since) = next(iter(self._removed.items()))
            if now - since <= KEPT_SECONDS:
                return
            del self._removed[oldest]
            is_back = self._definitions.resource_version(definition)
            if not is_back and definition in (self._recorded or ()):
                self._obsolete.add(definition)

    async def _load(self) -> dict[str, str]:
        if self._recorded is None:
            try:
                record = await self._client.get(kinds.CONFIG_MAP, RECORD, NAMESPACE)
            except NotFound:
                record = {}
            self._recorded = dict(record.get("data") or {})
            for name, kind in self._recorded.items():
                if not self._definitions.resource_version(name):
                    self._note_removed(name, kind)
        return self._recorded

    async def _write(self, name: str, kind: str, dropped: dict[str, None]) -> None:
        try:
            patch = {"data": {**dropped, name: kind}}
            await self._client.patch(kinds.CONFIG_MAP, RECORD, patch, NAMESPACE)
        except NotFound:
            record = {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": RECORD},
                "data": {**(self._recorded or {}), name: kind},
            }
            await self._client.create(kinds.CONFIG_MAP, record, NAMESPACE)


def _kind_of(definition: Object) -> str:
    kind: str = definition["spec"]["names"]["kind"]
    return kind


def _index_by_kind(definition: Object) -> list[str]:
    return [f"{meta.name(definition).partition('.')[2]}/{_kind_of(definition)}"]
