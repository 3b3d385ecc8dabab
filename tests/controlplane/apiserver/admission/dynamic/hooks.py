"""Admission webhooks on a real TLS socket, and the objects that configure webhooks and policies."""

import base64
import inspect
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import orjson
from aiohttp import web

from podling.cluster.identity.certificates import Subject
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api
from tests.controlplane.apiserver.server import HOST, Certificates
from tests.controlplane.apiserver.webhook_site import serving

GROUP = "/apis/admissionregistration.k8s.io/v1"
ALLOWED: Object = {"allowed": True}


def patch(*operations: Object) -> Object:
    encoded = base64.b64encode(orjson.dumps(operations)).decode()
    return {**ALLOWED, "patchType": "JSONPatch", "patch": encoded}


def add(path: str, value: Any) -> Object:
    return {"op": "add", "path": path, "value": value}


def rule(*resources: str, operations: str = "*", group: str = "*", version: str = "*") -> Object:
    return {
        "apiGroups": [group],
        "apiVersions": [version],
        "resources": list(resources),
        "operations": operations.split(),
    }


class Hooks:
    """Serves functions as webhooks. Each gets the AdmissionRequest, and returns the fields of the
    AdmissionResponse or a whole HTTP response.
    """

    def __init__(self, bundle: str) -> None:
        self.bundle = bundle
        self.port = 0
        self.seen: list[Object] = []
        """All AdmissionRequests."""
        self.http: list[web.Request] = []
        self._answers: list[Callable[[Object], Any]] = []

    def webhook(self, answer: Any, *rules: Object, **fields: Any) -> Object:
        """Return a webhook that responds with `answer`, or with its result if it is a function."""
        self._answers.append(answer if callable(answer) else lambda _: answer)
        number = len(self._answers) - 1
        return {
            "name": f"hook{number}.example.com",
            "clientConfig": {
                "url": f"https://{HOST}:{self.port}/{number}",
                "caBundle": self.bundle,
            },
            "rules": list(rules) or [rule("configmaps")],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            **fields,
        }

    async def answer(self, http: web.Request) -> web.StreamResponse:
        review = await http.json()
        request = review.pop("request")
        self.seen.append(request)
        self.http.append(http)
        result = self._answers[int(http.match_info["number"])](request)
        result = await result if inspect.isawaitable(result) else result
        if isinstance(result, web.StreamResponse):
            return result
        return web.json_response({**review, "response": {"uid": request["uid"], **result}})


@asynccontextmanager
async def running_hooks(folder: Path) -> AsyncIterator[Hooks]:
    """Their certificate is also that of the Service `default/hook`."""
    certificates = Certificates(folder)
    certificates.issue(
        "server", Subject("hook", host_names=("hook.default.svc",), addresses=(HOST,))
    )
    hooks = Hooks(base64.b64encode(certificates.path("ca.crt").read_bytes()).decode())
    app = web.Application()
    app.router.add_post("/{number}", hooks.answer)
    async with serving(app, certificates) as port:
        hooks.port = port
        yield hooks


async def register(api: Api, phase: str, *webhooks: Object, name: str = "hooks") -> None:
    """Create a `mutating` or `validating` configuration."""
    body = {"metadata": {"name": name}, "webhooks": list(webhooks)}
    await api.create(f"{GROUP}/{phase}webhookconfigurations", body)


def policy(*rules: Object, name: str = "p", **spec: Any) -> Object:
    constraints = {"resourceRules": list(rules) or [rule("configmaps", operations="CREATE UPDATE")]}
    defaults = {"reinvocationPolicy": "Never"} if "mutations" in spec else {}
    return {"metadata": {"name": name}, "spec": {"matchConstraints": constraints} | defaults | spec}


def bound(body: Object, **spec: Any) -> list[tuple[str, Object]]:
    """Return the collections and bodies of a policy and of a binding of the same name."""
    phase = "mutating" if "mutations" in body["spec"] else "validating"
    actions = {"validationActions": ["Deny"]} if phase == "validating" else {}
    binding = {"policyName": body["metadata"]["name"], **actions, **spec}
    return [
        (f"{GROUP}/{phase}admissionpolicies", body),
        (f"{GROUP}/{phase}admissionpolicybindings", {**body, "spec": binding}),
    ]


async def enforce(api: Api, body: Object, **binding: Any) -> None:
    for collection, each in bound(body, **binding):
        await api.create(collection, each)


def checks(*expressions: str) -> list[Object]:
    return [{"expression": each} for each in expressions]


def applying(expression: str) -> Object:
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


def patching(expression: str) -> Object:
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def deployment(name: str, replicas: int = 1) -> Object:
    labels, containers = {"app": name}, [{"name": "main", "image": "busybox"}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {"metadata": {"name": name}, "spec": spec}


DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
