"""Keeps the catalogue in step with the definitions in the watch cache."""

import logging
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from podling.aiokit.ids import IdSource
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.custom import resources_of
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.resources.webhook_conversion import (
    CallWebhook,
    WebhookConversion,
)
from podling.kube import kinds
from podling.kube.custom.establishment import ESTABLISHED, NAMES_ACCEPTED, TERMINATING
from podling.kube.objects import conditions, meta
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

NOTHING: Sequence[Resource] = ()
BUILT_IN_GROUPS = frozenset(kind.group for kind in kinds.BUILT_IN)
"""No definition adds to them, or replaces what is in them."""

#: Called with the revision and the name of a definition that was written.
OnWrite = Callable[[int, str], None]


@dataclass(frozen=True, slots=True)
class Served:
    """A definition as it was last seen, and what is served because of it."""

    revision: int
    described: object = None
    """What the resources follow from."""
    resources: Sequence[Resource] = NOTHING
    summary: Object = field(default_factory=dict)
    """The definition's name, group and accepted names."""
    names: frozenset[tuple[str, str]] = frozenset()
    """Its accepted names, each with the group."""
    waits: bool = False
    """A name conflict: another definition has one of its names."""


class ServedDefinitions:
    """Implements the watch cache's `Index`."""

    def __init__(
        self, catalogue: Catalogue, call_webhook: CallWebhook, new_id: IdSource, on_write: OnWrite
    ) -> None:
        self._catalogue = catalogue
        self._call_webhook = call_webhook
        self._new_id = new_id
        self._on_write = on_write
        self._served: dict[str, Served] = {}
        self._holders: dict[tuple[str, str], set[str]] = {}
        """Group and accepted name -> the definitions that have it."""
        self._waiting: dict[str, int] = {}
        """Name -> revision of the definitions that have a name conflict."""

    def load(self, objects: Iterable[Object]) -> None:
        """Replace everything by these definitions."""
        for name in tuple(self._served):
            self._catalogue.replace(self._take(name).resources, ())
        for crd in objects:
            self.put(crd)

    def put(self, obj: Object) -> None:
        """Serve what a definition says now."""
        name, revision = meta.name(obj), int(meta.resource_version(obj))
        old = self._take(name)
        try:
            new = self._read(obj, revision, old)
        except Exception:
            # It costs only itself: this is called for every definition in the store.
            log.exception("the definition %s cannot be understood, and is not served", name)
            new = Served(revision)
        self._served[name] = new
        for accepted in new.names:
            self._holders.setdefault(accepted, set()).add(name)
        if new.waits:
            self._waiting[name] = revision
        if new.resources is not old.resources:
            self._catalogue.replace(old.resources, new.resources)
        self._on_write(revision, name)
        if old.names - new.names:
            self._wake()

    def remove(self, obj: Object) -> None:
        """What the definition made is served no more."""
        self._catalogue.replace(self._take(meta.name(obj)).resources, ())
        self._wake()

    def _take(self, name: str) -> Served:
        """Remove a definition from all indexes, and return what was known of it."""
        served = self._served.pop(name, Served(0))
        self._waiting.pop(name, None)
        for accepted in served.names:
            self._holders[accepted].discard(name)
            if not self._holders[accepted]:
                del self._holders[accepted]
        return served

    def _wake(self) -> None:
        """Definitions that conflicted with this one may get their names now."""
        for name, revision in self._waiting.items():
            self._on_write(revision, name)

    def rivals(self, crd: Object) -> list[Object]:
        """Summaries of the definitions that have one of the names that this one asks for."""
        wanted = _in_group(crd, crd["spec"]["names"])
        holders = {name for each in wanted for name in self._holders.get(each, ())}
        return [self._served[name].summary for name in holders]

    def resources(self, name: str) -> Sequence[Resource]:
        """What is served because of the definition of that name."""
        return self._served[name].resources if name in self._served else NOTHING

    def _read(self, crd: Object, revision: int, old: Served) -> Served:
        described, resources = _described(crd), old.resources
        if described != old.described:
            established = conditions.status_of(crd, ESTABLISHED) == conditions.TRUE
            served = established and crd["spec"]["group"] not in BUILT_IN_GROUPS
            resources = resources_of(crd, self._conversion(crd)) if served else NOTHING
        summary = {
            "metadata": {"name": meta.name(crd)},
            "spec": {"group": crd["spec"]["group"]},
            "status": {"acceptedNames": crd["status"].get("acceptedNames")},
        }
        waits = conditions.status_of(crd, NAMES_ACCEPTED) == conditions.FALSE
        names = _in_group(crd, crd["status"].get("acceptedNames") or {})
        return Served(revision, described, resources, summary, names, waits)

    def _conversion(self, crd: Object) -> WebhookConversion | None:
        conversion = crd["spec"].get("conversion") or {}
        if conversion.get("strategy") != "Webhook":
            return None
        return WebhookConversion(conversion["webhook"], self._call_webhook, self._new_id)


def _in_group(crd: Object, names: Object) -> frozenset[tuple[str, str]]:
    """Those of `names` that two definitions of a group cannot share, each with the group."""
    single = (names.get(each) for each in ("plural", "singular", "kind", "listKind"))
    every = (*single, *(names.get("shortNames") or ()))
    return frozenset((crd["spec"]["group"], name) for name in every if name)


def _described(crd: Object) -> object:
    """The generation counts every change of the spec."""
    status = crd.get("status") or {}
    return (
        meta.uid(crd),
        meta.generation(crd),
        status.get("acceptedNames"),
        status.get("storedVersions"),
        conditions.status_of(crd, ESTABLISHED),
        conditions.status_of(crd, TERMINATING),
    )
