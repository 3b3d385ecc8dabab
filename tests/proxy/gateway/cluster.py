"""What a user does with Gateway API, and what they wait for."""

import asyncio
import ssl
from collections.abc import Callable

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.proxy.gateway import api
from tests.proxy.gateway import objects
from tests.waiting import becomes


class Cluster:
    def __init__(self, client: Client, informers: InformerFactory) -> None:
        self.client = client
        self.informers = informers
        self.version = "v1"

    def kind(self, obj: Object) -> Kind:
        built_in = kinds.find_kind(obj["apiVersion"], obj["kind"])
        return built_in or objects.kind_of(obj["kind"], self.version)

    async def install(self, *names: str) -> None:
        for name in names:
            await self.create(crd := objects.crd(name, [self.version]))
            await self.shows(crd, lambda one: conditions.status_of(one, "Established"), "True")

    async def uninstall(self, name: str) -> None:
        await self.delete(crd := objects.crd(name))
        await self.shows(crd, bool, False)
        self.informers.forget(objects.kind_of(name, self.version))  # As the garbage collector does.

    async def create(self, *given: Object) -> None:
        for obj in given:
            kind = self.kind(obj)
            await self.client.create(kind, obj | {"apiVersion": kind.api_version})

    async def patch(self, obj: Object, patch: Object, subresource: str = "") -> None:
        name, namespace = meta.name(obj), meta.namespace(obj)
        await self.client.patch(self.kind(obj), name, patch, namespace, subresource=subresource)

    async def delete(self, obj: Object) -> None:
        await self.client.delete(self.kind(obj), meta.name(obj), meta.namespace(obj))

    async def get(self, obj: Object) -> Object:
        """The stored object of that kind and name; empty if there is none."""
        try:
            return await self.client.get(self.kind(obj), meta.name(obj), meta.namespace(obj))
        except NotFound:
            return {}

    async def shows(self, obj: Object, read: Callable[[Object], object], expected: object) -> None:
        async def ask() -> object:
            return read(await self.get(obj))

        await becomes(ask, expected)

    async def has(self, obj: Object, condition: str, reason: str) -> None:
        def read(found: Object) -> object:
            status = found.get("status") or {}
            ours = (o for o in status.get("parents", ()) if o["controllerName"] == api.CONTROLLER)
            return objects.reasons(next(ours, status)).get(condition)

        await self.shows(obj, read, reason)

    async def address(self, service: str = "main-podling") -> str:
        await self.shows(objects.service(service), bool, True)
        return (await self.get(objects.service(service)))["spec"]["clusterIP"]


async def status_of(address: str, port: int, tls_name: str = "") -> int:
    """The status of a request for `/` on a new connection; 0 if none can be made."""
    context = (
        ssl.create_default_context(cadata=objects.AUTHORITY.pem.decode()) if tls_name else None
    )
    try:
        reader, writer = await asyncio.open_connection(
            address, port, ssl=context, server_hostname=tls_name or None
        )
    except OSError:
        return 0
    try:
        writer.write(f"GET / HTTP/1.1\r\nHost: {tls_name or 'shop.test'}\r\n\r\n".encode())
        return int((await reader.readline())[9:12] or 0)
    except OSError:
        return 0
    finally:
        writer.transport.abort()
