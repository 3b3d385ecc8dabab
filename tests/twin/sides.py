"""The two sides of a comparison, and the client that talks to either of them."""

import contextlib
import os
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import parse_qsl

import orjson
import pytest

from podling.kube.client import discovery, kubeconfig
from podling.kube.client.client import JSON, MERGE_PATCH, Client
from podling.kube.client.http_transport import HttpTransportConfig
from podling.kube.client.transport import HttpRequest
from podling.tools.harness.clusters import Clusters
from tests import referee
from tests.waiting import until

EVERYTHING = os.environ.get("TWIN") == "all"
MARKS = [
    pytest.mark.timeout(7200 if EVERYTHING else 900),
    pytest.mark.skipif(not referee.PROGRAMS, reason=f"${referee.VARIABLE} is not set"),
]
"""The `pytestmark` of a module that needs the real programs."""

TIMEOUT = 300
PATIENT = HttpTransportConfig(TIMEOUT, TIMEOUT, probe_interval=TIMEOUT, probe_timeout=TIMEOUT)
ABSENT = "<absent>"


class Side:
    """A client that knows kinds by their names, and returns refusals like other responses."""

    def __init__(self, transport):
        self._transport = transport
        self.client = Client(transport, user_agent="twin", request_timeout=TIMEOUT)
        self.kinds = {}

    @classmethod
    async def of(cls, transport):
        side = cls(transport)
        await side.until_found("/api/v1/namespaces/default")
        await side.discover()
        return side

    async def discover(self):
        for served in await discovery.served_kinds(self.client):
            self.kinds.setdefault(served.kind.kind, served.kind)
        return self.kinds

    def path(self, kind, namespace="", name=""):
        return f"{self.kinds[kind].path(namespace)}/{name}".rstrip("/")

    def version(self, kind):
        return self.kinds[kind].api_version

    async def request(self, method, url, body=None, media=JSON, accept=JSON):
        """Return the whole response. Raises TransportError."""
        path, _, query = url.partition("?")
        headers = {"Accept": accept, "Content-Type": media, "User-Agent": "twin"}
        data = b"" if body is None else orjson.dumps(body)
        request = HttpRequest(method, path, dict(parse_qsl(query)), headers, data)
        return await self._transport.request(request, timeout=TIMEOUT)

    async def ask(self, method, url, body=None, media=JSON):
        """Return the status code and the decoded response. Raises TransportError."""
        response = await self.request(method, url, body, media)
        if response.body.startswith(b"{"):
            return response.status, orjson.loads(response.body)
        return response.status, {"message": response.body.decode()}

    async def must(self, method, url, body=None, media=JSON):
        code, answer = await self.ask(method, url, body, media)
        assert code < 300, f"{method} {url}: {answer.get('message')}"
        return answer

    async def create(self, obj, namespace=""):
        body = {"apiVersion": self.version(obj["kind"]), **obj}
        return await self.must("POST", self.path(obj["kind"], namespace), body)

    async def until_found(self, url):
        async def is_found():
            return (await self.ask("GET", url))[0] == 200

        await until(is_found, f"{url} exists", seconds=TIMEOUT, pause=0.2)

    async def watch(self, kind):
        """Yield the type and the object of every change, after the objects that exist."""
        listed = await self.client.list(self.kinds[kind])
        for obj in listed.items:
            yield "ADDED", obj
        revision = listed.resource_version
        while True:
            async with self.client.watch(self.kinds[kind], resource_version=revision) as events:
                async for event in events:
                    revision = event.object["metadata"]["resourceVersion"]
                    if event.type != "BOOKMARK":
                        yield event.type, event.object


@contextlib.contextmanager
def real_cluster(controllers, *more_flags):
    """Run the real programs, and yield an administrator's kubeconfig."""
    flags = ["--enable-priority-and-fairness=false", *more_flags]
    if not controllers:
        flags.append("--disable-admission-plugins=ServiceAccount,TaintNodesByCondition")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="twin-")))
        real = stack.enter_context(referee.running_referee(folder, *flags, durable=False))
        if controllers:
            stack.enter_context(real.running_scheduler())
            stack.enter_context(real.running_controllers("--pvclaimbinder-sync-period=4s"))
        yield real.kubeconfig


@contextlib.contextmanager
def podling_cluster(controllers, version=""):
    """Run Podling, by default as the version of the real programs, and yield a kubeconfig."""
    command = [Path(referee.PROGRAMS, "kube-apiserver"), "--version"]
    with contextlib.closing(Clusters()) as clusters:
        cluster = clusters.shared(
            nodes=0,
            network="loopback",
            timings="upstream",
            audit_log=False,
            kubernetes_version=version or subprocess.check_output(command, text=True).split()[-1],
            controllers="*" if controllers else "",
        )
        yield cluster.kubeconfig


@contextlib.asynccontextmanager
async def connected(path):
    """Yield the `Side` of a kubeconfig."""
    transport = kubeconfig.transport(kubeconfig.load(path), settings=PATIENT)
    try:
        yield await Side.of(transport)
    finally:
        await transport.close()


@contextlib.asynccontextmanager
async def both_sides(controllers, candidate=podling_cluster, flags=()):
    """Yield the `Side` of the real programs and that of the candidate, both new."""
    with real_cluster(controllers, *flags) as first, candidate(controllers) as second:
        async with connected(first) as real, connected(second) as ours:
            await unset_default_classes(ours)
            yield real, ours


async def unset_default_classes(side):
    """Podling comes with default classes, which a bare control plane lacks."""
    for kind in ("StorageClass", "IngressClass"):
        flag = {f"{kind.lower()}.kubernetes.io/is-default-class": "false"}
        for each in (await side.must("GET", side.path(kind)))["items"]:
            path = side.path(kind, name=each["metadata"]["name"])
            await side.must("PATCH", path, {"metadata": {"annotations": flag}}, MERGE_PATCH)


def unequal(real, ours, path=""):
    """Yield the path and both values wherever two JSON values differ."""
    if real == ours:
        return
    if isinstance(real, dict) and isinstance(ours, dict):
        for key in real | ours:
            yield from unequal(real.get(key, ABSENT), ours.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(real, list) and isinstance(ours, list) and len(real) == len(ours):
        for pair in zip(real, ours, strict=True):
            yield from unequal(*pair, f"{path}[]")
    else:
        yield path.lstrip("."), real, ours
