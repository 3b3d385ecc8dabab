"""What every cluster has from the start: roles, system namespaces, the API server's Service.

Every server makes what is missing, as soon as the store takes writes. It looks again now and then,
because people delete things; after roles and bindings it looks only when it starts.
Source: kube-apiserver's controlplane package.
"""

import asyncio
import contextlib
import copy
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from podling.aiokit.backoff import Backoff
from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.bootstrap.new_objects import NewObjects
from podling.controlplane.apiserver.registry.registry import Registry
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.interface import KeyValue, StorageError
from podling.controlplane.apiserver.strategies import flow_control_objects
from podling.controlplane.apiserver.strategies.core.classes import SYSTEM_PRIORITIES
from podling.controlplane.apiserver.users import User
from podling.kube.kinds import (
    FLOW_SCHEMA,
    NAMESPACE,
    PRIORITY_CLASS,
    PRIORITY_LEVEL_CONFIGURATION,
    SERVICE,
    SERVICE_CIDR,
    STORAGE_CLASS,
    Kind,
)
from podling.kube.objects import errors, meta, own_volumes, volumes
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

log = logging.getLogger(__name__)

SYSTEM_NAMESPACES = ("default", "kube-system", "kube-public", "kube-node-lease")
NAMESPACE_NAME = "default"
SERVICE_NAME = "kubernetes"
HTTPS = 443
USER = User("system:apiserver", (users.MASTERS, users.AUTHENTICATED))


#: Brings the default roles and bindings up to date. Raises ApiError or StorageError.
EnsurePolicy = Callable[[], Awaitable[None]]

#: The stored object of that resource, namespace and name, as far as is known.
Lookup = Callable[[Resource, str, str], KeyValue | None]


@dataclass(frozen=True, slots=True)
class FirstObject:
    """One that every cluster has."""

    kind: Kind
    obj: Object
    """With its namespace, if it has one."""
    awaited: bool = True
    """The server is ready only with it; the others are made in the background."""
    allocates: bool = False
    """It takes something from others when it is created, such as its address."""
    keeps_data: bool = False
    """The entries of its `data` are restored when the stored ones differ."""


class Bootstrap:
    """Makes the objects; run it as a task."""

    def __init__(
        self,
        registry: Registry,
        catalogue: Catalogue,
        lookup: Lookup,
        new: NewObjects,
        objects: Sequence[FirstObject],
        ensure_policy: EnsurePolicy,
        backoff: Backoff,
        *,
        interval: float,
    ) -> None:
        """`interval`: seconds between two looks."""
        self._registry = registry
        self._catalogue = catalogue
        self._lookup = lookup
        self._new = new
        self._objects = objects
        self._basics = [each for each in objects if each.awaited and not each.allocates]
        self._ensure_policy = ensure_policy
        self._backoff = backoff
        self._interval = interval
        self.policy_done = asyncio.Event()
        """Set when the default roles and bindings are there, without which most are refused."""
        self.done = asyncio.Event()

    async def run(self) -> None:
        """Keep creating what is missing; `done` is set when everything is there at first."""
        # The few small objects first: of servers that start together, only the one that creates
        # them goes on at once to the hundreds that follow.
        others_began = not any(map(self._is_missing, self._basics))
        await self._try(self._ensure_basics)
        if others_began:
            self._new.give_way()
        await self._try(self._ensure_policy)
        self.policy_done.set()
        while True:
            await self._try(self.ensure)
            self.done.set()
            if others_began:
                self._new.give_way()
            await self._try(self.ensure_others)
            await asyncio.sleep(self._interval)

    async def _try(self, ensure: Callable[[], Awaitable[None]]) -> None:
        complaint = ""
        while True:
            try:
                await ensure()
                self._backoff.reset()
                return
            except (ApiError, StorageError) as error:
                if str(error) != complaint:
                    complaint = str(error)
                    log.info("the system's own objects cannot be made yet: %s", complaint)
                await asyncio.sleep(self._backoff.next())

    async def ensure(self) -> None:
        """Make what the server waits for: namespaces first, then what lies in them."""
        await self._ensure_basics()
        for each in self._objects:
            if each.awaited and each.allocates and self._is_missing(each):
                await self._make_alone(each)

    async def _ensure_basics(self) -> None:
        await self._make(self._basics)

    async def ensure_others(self) -> None:
        others = [each for each in self._objects if not each.awaited]
        await self._make([each for each in others if not each.allocates])
        for each in others:
            if each.allocates and self._is_missing(each):
                try:
                    await self._make_alone(each)
                except (errors.Invalid, errors.Forbidden) as error:  # Its address may be taken.
                    log.warning("cannot create %s: %s", meta.key(each.obj), error)
            if each.keeps_data:
                await self._restore_data(each)

    async def _restore_data(self, wanted: FirstObject) -> None:
        """Entries that others have added stay."""
        resource, data = self._catalogue.of(wanted.kind), wanted.obj["data"]
        found = self._find(wanted)
        if found is None or data.items() <= resource.load(found).get("data", {}).items():
            return
        try:
            await self._registry.update(
                resource,
                meta.namespace(wanted.obj),
                meta.name(wanted.obj),
                lambda old: {**copy.deepcopy(old), "data": old.get("data", {}) | data},
                self._registry.call(USER),
            )
        except (errors.Invalid, errors.Forbidden) as error:  # It may have been made immutable.
            log.warning("cannot update %s: %s", meta.key(wanted.obj), error)

    async def _make(self, wanted: Sequence[FirstObject]) -> None:
        """Make what is missing, all at once; if another server was quicker, look again."""
        while missing := list(filter(self._is_missing, wanted)):
            objects = ((self._catalogue.of(each.kind), copy.deepcopy(each.obj)) for each in missing)
            if await self._new.create(objects):
                return

    async def _make_alone(self, wanted: FirstObject) -> None:
        resource, namespace = self._catalogue.of(wanted.kind), meta.namespace(wanted.obj)
        obj, call = copy.deepcopy(wanted.obj), self._registry.call(USER)
        with contextlib.suppress(errors.AlreadyExists):
            await self._registry.create(resource, namespace, obj, call)

    def _is_missing(self, wanted: FirstObject) -> bool:
        return self._find(wanted) is None

    def _find(self, wanted: FirstObject) -> KeyValue | None:
        resource, namespace = self._catalogue.of(wanted.kind), meta.namespace(wanted.obj)
        return self._lookup(resource, namespace, meta.name(wanted.obj))


def namespaces() -> list[FirstObject]:
    return [FirstObject(NAMESPACE, {"metadata": {"name": name}}) for name in SYSTEM_NAMESPACES]


def priority_classes() -> list[FirstObject]:
    """The classes that the system's own pods have."""
    return [
        FirstObject(
            PRIORITY_CLASS,
            {
                "metadata": {"name": name},
                "value": SYSTEM_PRIORITIES[name],
                "description": f"Used for system critical pods that must {text}.",
            },
        )
        for name, text in (
            ("system-node-critical", "not be moved from their current node"),
            (
                "system-cluster-critical",
                "run in the cluster, but can be moved to another node if necessary",
            ),
        )
    ]


def flow_control() -> list[FirstObject]:
    """Priority levels and the FlowSchemas that lead to them."""
    return [
        FirstObject(kind, obj, awaited=False)
        for kind, specs in (
            (PRIORITY_LEVEL_CONFIGURATION, flow_control_objects.LEVELS),
            (FLOW_SCHEMA, flow_control_objects.SCHEMAS),
        )
        for obj in flow_control_objects.objects(specs)
    ]


def storage_classes() -> list[FirstObject]:
    """The default one on the disk of the pod's node, and one over a folder that all nodes see."""
    return [
        _storage_class("podling-local", own_volumes.LOCAL, volumes.WAIT_FOR_FIRST_CONSUMER, "true"),
        _storage_class("podling-shared", own_volumes.SHARED, "Immediate", "false"),
    ]


def _storage_class(name: str, provisioner: str, mode: str, is_default: str) -> FirstObject:
    obj = {
        "metadata": {"name": name, "annotations": {volumes.DEFAULT_MARKS[0]: is_default}},
        "provisioner": provisioner,
        "reclaimPolicy": "Delete",
        "volumeBindingMode": mode,
        "allowVolumeExpansion": True,
    }
    return FirstObject(STORAGE_CLASS, obj)


def service_network(cidr: str) -> FirstObject:
    """Where the addresses of Services are from."""
    obj = {"metadata": {"name": SERVICE_NAME}, "spec": {"cidrs": [cidr]}}
    return FirstObject(SERVICE_CIDR, obj, awaited=False)


def kubernetes_service(address: str, target_port: int) -> FirstObject:
    """The Service by which pods find the API servers, which listen on `target_port`."""
    port = {"name": "https", "protocol": "TCP", "port": HTTPS, "targetPort": target_port}
    obj = {
        "metadata": {
            "name": SERVICE_NAME,
            "namespace": NAMESPACE_NAME,
            "labels": {"component": "apiserver", "provider": "kubernetes"},
        },
        "spec": {"type": "ClusterIP", "clusterIP": address, "ports": [port]},
    }
    return FirstObject(SERVICE, obj, allocates=True)
