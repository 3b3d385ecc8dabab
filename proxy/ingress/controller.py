"""Writes the statuses and Events of Ingresses, and keeps the objects that their proxy needs."""

import contextlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.informer import Informer
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import AlreadyExists, NotFound
from podling.kube.objects.meta import Object
from podling.proxy.ingress import classes, merging, names, reading
from podling.proxy.ingress.annotation_values import Problem
from podling.proxy.ingress.reading import Ingress
from podling.proxy.readings import Readings
from podling.proxy.routes import entrances
from podling.proxy.routes.backends import find_port, tcp_ports
from podling.proxy.routes.context import RoutesContext
from podling.proxy.routes.external_names import ExternalNames, host_of, port_of
from podling.proxy.routes.grants import Grants
from podling.proxy.routes.settling import Settling

_CLASS, _ENTRANCE, _GRANTS = "class", "entrance", "grants"
"""The keys of the work that concerns no single Ingress. Those of Ingresses have a slash."""


@dataclass(frozen=True, slots=True)
class IngressConfig:
    """The settings of the Ingress controller."""

    enabled: bool = True
    """If False, the controller only removes what it has created."""
    default_class: bool = True
    """Whether the class is marked as the default when it is created."""
    at_nodes: bool = False
    """Whether statuses have the addresses of the nodes, and not that of the load balancer."""
    hosts: merging.HostSettings = merging.DEFAULTS
    external_names: ExternalNames | None = None
    """With None, a Service of type ExternalName cannot be a backend."""


def ready_address(node: Object) -> str:
    """Return the address at which a node serves Ingresses now, or ""."""
    reported = (node.get("status") or {}).get("addresses") or ()
    internal = (one["address"] for one in reported if one["type"] == "InternalIP")
    usable = conditions.status_of(
        node, "Ready"
    ) == "True" and "podling.io/hollow" not in meta.labels(node)
    return next(internal, "") if usable else ""


class IngressController:
    """The component that runs in the leading replica."""

    name = "ingress-controller"

    def __init__(self, context: RoutesContext, config: IngressConfig) -> None:
        self._context = context
        self._config = config
        self._events = context.events.named(self.name)
        self._ingresses = context.informers.informer(kinds.INGRESS)
        self._classes = context.informers.informer(kinds.INGRESS_CLASS)
        self._services = context.informers.informer(kinds.SERVICE)
        self._secrets = context.informers.informer(kinds.SECRET)
        self._nodes = context.informers.informer(kinds.NODE)
        self._grants = Grants(context, "ingress")
        self._served: dict[str, Ingress] = {}
        self._needed_secrets: set[str] = set()
        self._needed_services: set[str] = {names.ENTRANCE}
        self._statuses: dict[str, tuple[str, ...]] = {}
        """The addresses that are still to be written, by the key of their Ingress."""
        self._reported: set[tuple[str, Problem]] = set()
        self._backend_problems: dict[str, tuple[Ingress, list[Problem]]] = {}
        self._settling = Settling(self._plan)
        self._reconciler = context.reconciler(self.name, self._reconcile)
        self._subscriptions = contextlib.ExitStack()
        self._tasks = TaskSet(self.name)

    async def start(self) -> None:
        self._read = Readings(self._ingresses, reading.read)
        self._subscriptions.callback(self._read.close)
        self._follow(self._ingresses, lambda _: True)
        self._follow(self._classes, lambda _: True, _CLASS)
        self._follow(self._services, self._service_changed)
        self._follow(self._secrets, lambda key: key in self._needed_secrets)
        self._follow(self._nodes, lambda _: self._config.at_nodes and bool(self._served))
        for informer in (self._grants.roles, self._grants.bindings):
            self._follow(informer, self._grants.concerns, _GRANTS)
        self._reconciler.enqueue(_CLASS)
        self._tasks.spawn(self._settling.run(), name="plan")
        await self._reconciler.start()

    async def stop(self) -> None:
        self._subscriptions.close()
        await self._tasks.close()
        await self._reconciler.stop()

    def _follow(self, informer: Informer, matters: Callable[[str], bool], work: str = "") -> None:
        def changed(key: str) -> None:
            if matters(key):
                self._settling.changed()
                if work:
                    self._reconciler.enqueue(work)

        self._subscriptions.callback(informer.subscribe(changed, existing=False))

    def _service_changed(self, key: str) -> bool:
        if key in self._needed_services:
            self._backend_problems.clear()
        return key in self._needed_services

    async def _plan(self) -> None:
        """Decide what is to be written, and report new problems."""
        own_classes = classes.served(self._classes.objects()) | {names.CLASS}
        ours = classes.served(self._classes.objects()) if self._config.enabled else frozenset()
        every, before = self._read.current(), self._served
        self._served = {one.key: one for one in every if one.class_name in ours}
        merged = merging.merge(self._served.values(), self._secrets.view, self._config.hosts)
        if merged.secrets != self._needed_secrets or not before:
            self._needed_secrets = merged.secrets
            self._reconciler.enqueue(_GRANTS)
        addresses = self._addresses()
        for one in every:
            if one.key in self._served:
                self._statuses.pop(one.key, None)
                if one.addresses != addresses:
                    self._write_later(one.key, addresses)
            elif (
                addresses
                and one.addresses == addresses
                and (one.key in before or one.class_name in own_classes)
            ):
                self._write_later(one.key, ())
        self._reconciler.enqueue(_ENTRANCE)
        problems = {*merged.problems, *self._own_problems(), *self._class_problems(every)}
        for key, problem in sorted(problems - self._reported):
            self._events.event(self._ingresses.view(key) or {}, WARNING, *problem)
        self._reported = problems

    def _write_later(self, key: str, addresses: tuple[str, ...]) -> None:
        self._statuses[key] = addresses
        self._reconciler.enqueue(key)

    def _addresses(self) -> tuple[str, ...]:
        if self._config.at_nodes:
            nodes = self._nodes.views(self._nodes.keys()) if len(self._ingresses) else ()
            return tuple(sorted(filter(None, map(ready_address, nodes))))
        return tuple(entrances.outside_addresses(self._services.view(names.ENTRANCE) or {}))

    def _own_problems(self) -> Iterator[tuple[str, Problem]]:
        known, self._backend_problems = self._backend_problems, {}
        if not known:
            self._needed_services = {names.ENTRANCE}
        for key, ingress in self._served.items():
            entry = known.get(key)
            if entry is None or entry[0] is not ingress:
                entry = ingress, [*ingress.problems, *self._check_backends(ingress)]
            self._backend_problems[key] = entry
            yield from ((key, problem) for problem in entry[1])

    def _class_problems(self, every: Iterable[Ingress]) -> Iterator[tuple[str, Problem]]:
        """Report the Ingresses that belong to no controller. One with an address has found one."""
        existing = self._classes.objects()
        if self._config.enabled and self._classes.view(names.CLASS):
            for one in every:
                if not one.addresses and (text := classes.why_unserved(one.class_name, existing)):
                    yield one.key, Problem("IngressClassNotFound", text)

    def _check_backends(self, ingress: Ingress) -> Iterator[Problem]:
        rules = filter(None, (ingress.default, *(path.rule for path in ingress.paths)))
        service = cache(self._needed_service)
        ports = cache(lambda key: tcp_ports(service(key)))
        for key, port in {one.target for rule in rules for one in rule.backends if one.target}:
            if host := host_of(service(key)):
                yield from self._check_external_name(key, host, port)
            elif ingress.options.rule.redirect is None and port not in ports(key):
                yield _not_found(key, port)

    def _check_external_name(self, key: str, host: str, port: int | str) -> Iterator[Problem]:
        text = f"Service {key} is of type ExternalName"
        if self._config.external_names is None:
            remedy = "which needs `podling up --ingress-external-names`"
            yield Problem("UnsupportedBackend", f"{text}, {remedy}")
        elif aliased := self._config.external_names.service_at(host):
            if host_of(self._needed_service(aliased)):
                yield Problem("UnsupportedBackend", f"{text}, and so is its target {aliased}")
            else:
                listed = find_port(self._services.view(key), port)
                yield from self._check_port(aliased, port_of(listed, port))
        elif isinstance(port, str):
            yield from self._check_port(key, port)

    def _check_port(self, key: str, port: int | str) -> Iterator[Problem]:
        if find_port(self._services.view(key), port) is None:
            yield _not_found(key, port)

    def _needed_service(self, key: str) -> Object | None:
        self._needed_services.add(key)
        return self._services.view(key)

    async def _reconcile(self, key: str) -> Result:
        if key == _CLASS:
            await self._keep_class()
        elif key == _ENTRANCE:
            await self._keep_entrance()
        elif key == _GRANTS:
            await self._grants.apply((kinds.SECRET, each) for each in self._needed_secrets)
        elif key in self._statuses:
            await self._write_status(key, self._statuses[key])
        return DONE

    async def _write_status(self, key: str, addresses: tuple[str, ...]) -> None:
        namespace, name = meta.split_key(key)
        patch = {
            "status": {"loadBalancer": {"ingress": [{"ip": one} for one in addresses] or None}}
        }
        with contextlib.suppress(NotFound):
            await self._context.client.patch(
                kinds.INGRESS, name, patch, namespace, subresource="status"
            )
        if self._statuses.get(key) == addresses:
            del self._statuses[key]
        self._reconciler.enqueue(_ENTRANCE)

    async def _keep_class(self) -> None:
        client, own = self._context.client, self._classes.view(names.CLASS)
        others = (one for one in self._classes.objects() if meta.name(one) != names.CLASS)
        outranked = any(map(classes.is_default, others))
        if own is None and self._config.enabled:
            new = classes.built_in(default=self._config.default_class and not outranked)
            with contextlib.suppress(AlreadyExists):
                await client.create(kinds.INGRESS_CLASS, new)
        elif own is None or not classes.is_ours(own):
            return
        elif not self._config.enabled:
            with contextlib.suppress(NotFound):
                await client.delete(kinds.INGRESS_CLASS, names.CLASS)
        elif outranked and classes.is_default(own):
            patch = {"metadata": classes.built_in(default=False)["metadata"]}
            await client.patch(kinds.INGRESS_CLASS, names.CLASS, patch)

    async def _keep_entrance(self) -> None:
        """Create the Service with the first Ingress. It outlives the last, to keep its address."""
        client, labels = self._context.client, self._services.labels(names.ENTRANCE)
        if labels is None and self._served:
            own = {"app.kubernetes.io/name": names.ENTRANCE_NAME}
            new = entrances.service(*meta.split_key(names.ENTRANCE), (names.HTTP, names.HTTPS), own)
            with contextlib.suppress(AlreadyExists):
                await client.create(kinds.SERVICE, new, names.ENTRANCE_NAMESPACE)
        elif entrances.is_entrance(labels) and not (self._config.enabled or self._statuses):
            with contextlib.suppress(NotFound):
                await client.delete(kinds.SERVICE, names.ENTRANCE_NAME, names.ENTRANCE_NAMESPACE)


def _not_found(key: str, port: int | str) -> Problem:
    return Problem("BackendNotFound", f"there is no Service {key} with TCP port {port}")
