"""Publishes the Ingresses to the HTTP proxy of a node."""

import asyncio
from collections.abc import Iterator
from dataclasses import replace

from podling.aiokit.low_ports import listening_port
from podling.aiokit.tasks import TaskSet
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.proxy.http_core.table import Certificate, Listener, Site
from podling.proxy.ingress import classes, merging, names, reading
from podling.proxy.readings import Readings
from podling.proxy.routes import entrances
from podling.proxy.routes.node_context import NodeContext
from podling.proxy.routes.node_proxy import NodeProxy, Published
from podling.proxy.routes.settling import Settling
from podling.proxy.services.routing_table import Frontend

IPV6_LOCALHOST = "::1"


class IngressProxy:
    """The component that serves Ingresses, from the time that their Service exists."""

    name = "ingress"

    def __init__(
        self, context: NodeContext, proxy: NodeProxy, local_ports: tuple[int, int]
    ) -> None:
        """`local_ports` are the ports for HTTP and HTTPS on localhost."""
        self._context = context
        self._proxy = proxy
        self._local_ports = local_ports
        self._services = context.informers.informer(kinds.SERVICE)
        self._certificates: dict[str, Certificate] = {}
        self._needed = asyncio.Event()
        self._settling = Settling(self._publish)
        self._secrets = context.referents(self._settling.changed)
        self._tasks = TaskSet(self.name, context.on_death)

    async def start(self) -> None:
        self._services.subscribe(self._service_changed)
        self._tasks.spawn(self._follow(), name="follow")

    async def stop(self) -> None:
        await self._tasks.close()
        await self._secrets.close()

    def _service_changed(self, key: str) -> None:
        if key == names.ENTRANCE:
            self._needed.set()
            self._settling.changed()

    async def _follow(self) -> None:
        await self._needed.wait()
        self._classes = self._context.informers.informer(kinds.INGRESS_CLASS)
        ingresses = self._context.informers.informer(kinds.INGRESS)
        self._ingresses = Readings(ingresses, reading.read)
        for informer in (self._classes, ingresses):
            informer.subscribe(self._settling.changed)
            await informer.wait_synced()
        await self._settling.run()

    async def _publish(self) -> None:
        served = classes.served(self._classes.objects())
        ingresses = [one for one in self._ingresses.current() if one.class_name in served]
        merged = merging.merge(ingresses, lambda key: self._secrets.get(kinds.SECRET, key))
        self._secrets.watch((kinds.SECRET, key) for key in merged.secrets)
        # A host that gets another Secret keeps its certificate until this node may read that one.
        for host, key in (entry for ingress in ingresses for entry in ingress.tls):
            if host in self._certificates and self._secrets.is_unread(kinds.SECRET, key):
                merged.certificates.setdefault(host, self._certificates[host])
        self._certificates = merged.certificates
        entrance = self._services.view(names.ENTRANCE)
        sites = dict(self._sites(merged, entrance)) if ingresses and entrance else {}
        self._proxy.publish(self.name, sites)

    def _sites(
        self, merged: merging.Merged, entrance: Object
    ) -> Iterator[tuple[Frontend, Published]]:
        node, listeners = self._context.node, (Listener(merged.hosts),)
        standard = listening_port(names.HTTP), listening_port(names.HTTPS)
        addresses = [*entrances.addresses(entrance), *([node.address] if node.own_machine else [])]
        places = dict.fromkeys(addresses, standard) | dict.fromkeys(
            ("127.0.0.1", IPV6_LOCALHOST), self._local_ports
        )
        secure = Site(
            listeners=listeners,
            tls=True,
            certificates=merged.certificates,
            one_label_wildcards=True,
        )
        for address, (http, https) in places.items():
            optional = address == IPV6_LOCALHOST
            plain = replace(secure, tls=False, https_port=https)
            yield Frontend(address, http), Published(plain, entrance, optional)
            if merged.certificates:
                yield Frontend(address, https), Published(secure, entrance, optional)
