"""A conversion webhook on a real TLS socket: `hostPort: a:1` in v1 is host and port in v2."""

import base64
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import yaml
from aiohttp import web

from podling.cluster.identity.certificates import Subject
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.custom_resources.definitions import definition, version
from tests.controlplane.apiserver.server import HOST, Certificates
from tests.controlplane.apiserver.webhook_site import serving


class Webhook:
    """Counts what it is asked; `broken` makes it refuse."""

    def __init__(self, url: str, bundle: str) -> None:
        self.client_config = {"url": url, "caBundle": bundle}
        self.port = 0
        self.reviews = 0
        self.broken = False
        self.convert: Callable[[Object, str], Object] = _convert

    def definition(self, storage: str = "v1") -> Object:
        """Of a kind in two versions that this webhook converts."""
        anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        versions = [
            version(
                name,
                storage=name == storage,
                schema={"openAPIV3Schema": anything | {"properties": _texts(fields)}},
                selectableFields=[{"jsonPath": f".{field}"} for field in fields],
            )
            for name, fields in (("v1", ["hostPort"]), ("v2", ["host", "port"]))
        ]
        crd = definition(*versions)
        webhook = {"clientConfig": self.client_config, "conversionReviewVersions": ["v1"]}
        crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
        return crd

    async def answer(self, request: web.Request) -> web.Response:
        self.reviews += 1
        review = await request.json()
        asked = review.pop("request")
        objects = [self.convert(obj, asked["desiredAPIVersion"]) for obj in asked["objects"]]
        result = {"status": "Failed", "message": "broken"} if self.broken else {"status": "Success"}
        review["response"] = {"uid": asked["uid"], "result": result, "convertedObjects": objects}
        if not request.headers["Accept"].startswith("application/json"):
            return web.Response(text=yaml.safe_dump(review))  # as upstream's sample webhook may
        return web.json_response(review)


def _texts(fields: list[str]) -> Object:
    return {field: {"type": "string"} for field in fields}


def _convert(obj: Object, api_version: str) -> Object:
    obj = {**obj, "apiVersion": api_version}
    if "hostPort" in obj:
        obj["host"], obj["port"] = obj.pop("hostPort").split(":")
    elif "host" in obj:
        obj["hostPort"] = f"{obj.pop('host')}:{obj.pop('port')}"
    return obj


@asynccontextmanager
async def running_webhook(
    folder: Path,
    subject: Subject | None = None,
    convert: Callable[[Object, str], Object] = _convert,
) -> AsyncIterator[Webhook]:
    """`subject`: whom its certificate names, if not the address that it listens at."""
    certificates = Certificates(folder)
    if subject is not None:
        certificates.issue("server", subject)
    webhook = Webhook("", base64.b64encode(certificates.path("ca.crt").read_bytes()).decode())
    webhook.convert = convert
    app = web.Application()
    app.router.add_post("/convert", webhook.answer)
    async with serving(app, certificates) as port:
        webhook.port = port
        webhook.client_config["url"] = f"https://{HOST}:{webhook.port}/convert"
        yield webhook
