"""Simulated kubelets, which load any API server as real ones do, and time their writes."""

import asyncio
import itertools
import time
from collections.abc import AsyncIterator
from http import HTTPStatus
from typing import Any

import orjson

from beside import objects
from beside.client import MERGE, STRATEGIC, Connection
from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
RENEW_SECONDS = 10


class Kubelet:
    """Renews a node's Lease, reports its pods as running, and removes those that are deleted."""

    def __init__(self, number: int, watch: Connection, requests: Connection) -> None:
        self._node = objects.node(number)
        self._name = self._node["metadata"]["name"]
        self._watch, self._requests, self._free = watch, requests, asyncio.Lock()
        network = self._node["spec"]["podCIDR"].rpartition(".")[0]
        self._addresses = itertools.cycle(f"{network}.{host}" for host in range(2, 255))
        self.running: set[str] = set()
        """The paths of the pods that run here."""
        self.started = 0
        self.write_seconds: list[float] = []

    async def register(self) -> None:
        await self.write("POST", "/api/v1/nodes", self._node)
        spec = {"holderIdentity": self._name, "leaseDurationSeconds": 4 * RENEW_SECONDS}
        await self.write("POST", LEASES, {"metadata": {"name": self._name}, "spec": spec})

    async def renew(self, delay: float) -> None:
        await asyncio.sleep(delay)
        while True:
            patch = {"spec": {"renewTime": timestamps.format_micro_time(time.time())}}
            await self.write("PATCH", f"{LEASES}/{self._name}", patch, MERGE)
            await asyncio.sleep(RENEW_SECONDS)

    async def run_pods(self) -> None:
        async for pod in self._changed_pods():
            metadata = pod["metadata"]
            path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
            if metadata.get("deletionGracePeriodSeconds"):
                self.running.discard(path)
                await self.write("DELETE", f"{path}?gracePeriodSeconds=0")
            elif pod["status"]["phase"] == "Pending" and path not in self.running:
                status = objects.running(next(self._addresses))
                await self.write("PATCH", f"{path}/status", status, STRATEGIC)
                self.running.add(path)
                self.started += 1

    async def write(self, *request: Any) -> None:
        """Send a write that must succeed. Its time includes the wait for this node's connection."""
        began = time.monotonic()
        async with self._free:
            await self._requests.must(*request)
        self.write_seconds.append(time.monotonic() - began)

    async def _changed_pods(self) -> AsyncIterator[Object]:
        """Yield each new state of this node's pods. They are listed again if the watch ends."""
        path = f"/api/v1/pods?fieldSelector=spec.nodeName%3D{self._name}&resourceVersion="
        while True:
            listed = orjson.loads(await self._watch.must("GET", f"{path}0"))
            for pod in listed["items"]:
                yield pod
            revision = listed["metadata"]["resourceVersion"]
            status, _ = await self._watch.begin("GET", f"{path}{revision}&watch=1")
            if status != HTTPStatus.OK:
                raise RuntimeError(f"the watch of node {self._name} got status {status}")
            async for line in self._watch.lines():
                event = orjson.loads(line)
                if event["type"] in ("ADDED", "MODIFIED"):
                    yield event["object"]
                elif event["type"] == "ERROR" and event["object"]["code"] != HTTPStatus.GONE:
                    raise RuntimeError(f"the watch of node {self._name} failed: {line!r}")
