"""The workload of `soak.py`: services that stay, objects that come and go, and clients of both."""

import asyncio
import base64
import collections
import contextlib
import itertools
import time
from collections.abc import Iterator
from typing import Any

import aiohttp

from podling.cluster.identity.certificates import Authority, Subject
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.testing.cluster import TestCluster

PATIENCE = 300.0
ROUNDS_PER_NAMESPACE = 10
REQUEST_SECONDS = 0.25
MESH = {"mesh.podling.io/retries": "2", "mesh.podling.io/timeout": "8s"}

SERVER = """
import http.server, json, ssl, sys

class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self, answer=None):
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.do_GET(review | {"response": {"uid": review.pop("request")["uid"], "allowed": True}})

    def log_message(self, *arguments):
        pass

server = http.server.ThreadingHTTPServer(("", 8080), Handler)
if sys.argv[1:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(sys.argv[1])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
MESH_CLIENT = """
import contextlib, time, urllib.request

while True:
    with contextlib.suppress(OSError):
        urllib.request.urlopen("http://web/", timeout=10).close()
    time.sleep(0.4)
"""


def _object(kind: Kind, name: str, **fields: Any) -> Object:
    return {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": name}, **fields}


def _pod(name: str, command: list[str], volume: Object | None = None) -> Object:
    image = "python" if command[0] == "python" else "busybox"
    container: Object = {"name": "main", "image": image, "command": command}
    spec: Object = {"containers": [container], "terminationGracePeriodSeconds": 1}
    if volume:
        spec["volumes"] = [{"name": "files", **volume}]
        container["volumeMounts"] = [{"name": "files", "mountPath": "/mnt/files"}]
    return {"metadata": {"labels": {"app": name}}, "spec": spec}


def _deployment(name: str, template: Object, replicas: int = 1) -> Object:
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return _object(kinds.DEPLOYMENT, name, spec=spec)


def _service(name: str, app: str, port: int = 80) -> Object:
    spec = {"selector": {"app": app}, "ports": [{"port": port, "targetPort": 8080}]}
    return _object(kinds.SERVICE, name, spec=spec)


def _routes(name: str, allowed: Object) -> list[Object]:
    """Return a mesh Service for the pods of `web`, its Ingress, and a NetworkPolicy."""
    service = _service(name, "web")
    service["metadata"]["annotations"] = MESH
    backend = {"service": {"name": name, "port": {"number": 80}}}
    path = {"path": "/", "pathType": "Prefix", "backend": backend}
    rule = {"host": f"{name}.localhost", "http": {"paths": [path]}}
    policy = {"podSelector": {"matchLabels": {"app": name}}, "ingress": [allowed]}
    return [
        service,
        _object(kinds.INGRESS, name, spec={"rules": [rule]}),
        _object(kinds.NETWORK_POLICY, name, spec=policy),
    ]


def _short_lived(name: str) -> list[Object]:
    template = _pod(name, ["sleep", "1000"], {"configMap": {"name": name}})
    return [
        _object(kinds.CONFIG_MAP, name, data={"name": name}),
        _deployment(name, template),
        *_routes(name, {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}),
    ]


def install(cluster: TestCluster) -> None:
    """Start what stays: a web server, its client in the mesh, a CronJob and a webhook."""
    authority = Authority.create("soak", time.time)
    identity = b"".join(authority.sign(Subject("hook", host_names=["hook.default.svc"])))
    web = _pod("web", ["python", "-c", SERVER])
    probe = {"httpGet": {"port": 8080}, "periodSeconds": 5, "timeoutSeconds": 5}
    web["spec"]["containers"][0]["readinessProbe"] = probe
    command = ["python", "-c", SERVER, "/mnt/files/identity"]
    hook = _pod("hook", command, {"secret": {"secretName": "hook"}})
    hook["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8080}}
    tick = _pod("tick", ["true"])
    tick["spec"]["restartPolicy"] = "Never"
    schedule = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": tick}}}
    cluster.apply(
        _object(kinds.SECRET, "hook", stringData={"identity": identity.decode()}),
        _deployment("hook", hook),
        _service("hook", "hook", 443),
        _deployment("web", web, replicas=2),
        *_routes("web", {"ports": [{"port": 8080}]}),
        _deployment("client", _pod("client", ["python", "-c", MESH_CLIENT])),
        _object(kinds.CRON_JOB, "tick", spec=schedule),
    )
    for name in ("hook", "web"):
        cluster.wait_for(f"deployment/{name}", "Available", timeout=PATIENCE)
    resources = ["configmaps", "ingresses", "services"]
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"]}
    webhook = {
        "name": "hook.example.com",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "rules": [rule | {"resources": resources}],
        "clientConfig": {
            "service": {"name": "hook", "namespace": "default"},
            "caBundle": base64.b64encode(authority.pem).decode(),
        },
    }
    cluster.apply(_object(kinds.VALIDATING_WEBHOOK_CONFIGURATION, "hook", webhooks=[webhook]))


class Workload:
    """Loads a cluster that `install` has prepared. Each method runs until it is canceled."""

    def __init__(self, cluster: TestCluster, client: Client, http: aiohttp.ClientSession) -> None:
        self._client = client
        self._http = http
        self._ingress = f"http://127.0.0.1:{cluster.launcher.load().local_ingress_ports[0]}"
        self.outcomes: collections.Counter[str] = collections.Counter()
        """How often each thing happened, which shows that the cluster really did the work."""

    async def churn(self, period: float) -> None:
        """Each round creates objects, calls their route, and deletes those of the round before."""
        previous: list[Object] = []
        for number in itertools.count():
            name = f"round-{number}"
            ends = time.monotonic() + period
            current = _short_lived(name)
            for obj in current:
                with self._counting("creations"):
                    await self._client.create(_kind(obj), obj, "default")
            await asyncio.sleep(period * 2 / 3)
            await self._get("requests to a new route", name, "/", keep=False)
            for obj in previous:
                with self._counting("deletions"):
                    await self._client.delete(_kind(obj), meta.name(obj), "default")
            previous = current
            if number % ROUNDS_PER_NAMESPACE == 0:
                with self._counting("namespaces with a CRD"):
                    await self._use_new_kind(name)
            await asyncio.sleep(ends - time.monotonic())

    async def call_ingress(self) -> None:
        for number in itertools.count():
            await self._get("requests to the Ingress", "web", f"/{number}", keep=number % 3 > 0)
            await asyncio.sleep(REQUEST_SECONDS)

    async def watch_page(self, link: str, view: str) -> None:
        """Read a feed of `podling ui`, as a page that stays open does."""
        origin = "/".join(link.split("/")[:3])
        async with self._http.ws_connect(f"{link}feed/{view}", origin=origin) as feed:
            async for _ in feed:
                self.outcomes["updates of the page"] += 1
                await asyncio.sleep(0.5)
                await feed.send_str("")
        raise ConnectionError(f"podling ui has closed the feed {view}")

    @contextlib.contextmanager
    def _counting(self, what: str) -> Iterator[None]:
        try:
            yield
        except (errors.ApiError, aiohttp.ClientError, OSError) as error:
            what += f" that failed with {type(error).__name__}"
        self.outcomes[what] += 1

    async def _get(self, what: str, host: str, path: str, *, keep: bool) -> None:
        headers = {"Host": f"{host}.localhost", "Connection": "keep-alive" if keep else "close"}
        with self._counting(what):
            async with self._http.get(self._ingress + path, headers=headers) as response:
                await response.read()
                response.raise_for_status()

    async def _use_new_kind(self, name: str) -> None:
        """Create a namespace, a CRD of a new group and one large object, and delete them."""
        kind = Kind(f"{name}.example.com", "v1", "Thing", "things", True)
        schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        version = {"name": "v1", "served": True, "storage": True}
        spec = {
            "group": kind.group,
            "scope": "Namespaced",
            "names": {"kind": kind.kind, "plural": kind.plural},
            "versions": [version | {"schema": {"openAPIV3Schema": schema}}],
        }
        definitions = kinds.CUSTOM_RESOURCE_DEFINITION
        await self._client.create(kinds.NAMESPACE, _object(kinds.NAMESPACE, name))
        await self._client.create(definitions, _object(definitions, kind.resource, spec=spec))
        async with asyncio.timeout(PATIENCE):
            while True:
                with contextlib.suppress(errors.NotFound):  # Its kind is not served just yet.
                    await self._client.create(kind, _object(kind, "a", text="x" * 60_000), name)
                    break
                await asyncio.sleep(0.1)
        await self._client.list(kind, name)
        await self._client.delete(definitions, kind.resource)
        await self._client.delete(kinds.NAMESPACE, name)


def _kind(obj: Object) -> Kind:
    short_lived = (
        kinds.CONFIG_MAP,
        kinds.DEPLOYMENT,
        kinds.SERVICE,
        kinds.INGRESS,
        kinds.NETWORK_POLICY,
    )
    return next(kind for kind in short_lived if kind.kind == obj["kind"])
