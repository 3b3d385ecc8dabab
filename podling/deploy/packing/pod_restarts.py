"""Replaces a pod by a new one, without waiting out its grace period.

A new pod has no crash-loop back-off and runs its init containers again, and its workload's spec and
revision history stay as they are. The old pod is deleted gracefully, so that the new one of a
StatefulSet never shares a volume with it. The kubelet grants at least two seconds, so the project's
containers are killed through the node's runtime.
"""

import asyncio
import contextlib
import math
from collections.abc import Sequence

import grpc
import orjson

from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.cripb.api_pb2_grpc import RuntimeServiceStub

POLL_SECONDS = 0.03
KILL_SECONDS = 5.0
_KEPT_METADATA = ("name", "namespace", "labels", "annotations", "ownerReferences", "finalizers")


def is_restartable(pod: Object) -> bool:
    """Return whether `podling image watch` may replace a pod to restart it.

    It may not replace a Job's pod, which would count as a failure, or a static pod's mirror, which
    would restart nothing.
    """
    owner = meta.controller_of(pod) or {}
    is_done = pod["status"].get("phase") == "Succeeded"
    return not is_done and not meta.is_deleting(pod) and owner.get("kind") not in ("Job", "Node")


class PodRestarts:
    """Restarts pods of this machine's nodes."""

    def __init__(self, layout: Layout, client: Client, grace_period: float) -> None:
        self._layout = layout
        self._client = client
        self._grace_period = grace_period

    async def restart(self, pod: Object, containers: Sequence[Object]) -> None:
        """Replace a pod by a new one. Raises ApiError and TransportError.

        `containers` has the statuses of the containers that may be killed without waiting for the
        grace period.
        """
        is_bare = meta.controller_of(pod) is None
        if is_bare:
            await self._check_creation(_successor(pod))
        try:
            await self._client.delete(
                kinds.POD,
                meta.name(pod),
                meta.namespace(pod),
                grace_period_seconds=max(1, math.ceil(self._grace_period)),
                uid=meta.uid(pod),
            )
        except NotFound, Conflict:
            return  # Someone else has deleted it.
        try:
            await asyncio.wait_for(self._wait_until_gone(pod), self._grace_period)
        except TimeoutError:
            await self._kill(pod["spec"]["nodeName"], containers)
        if is_bare:
            await self._wait_until_gone(pod)
            await self._client.create(kinds.POD, _successor(pod))

    async def _check_creation(self, pod: Object) -> None:
        """Create a pod in a dry run, and raise ApiError if that is refused. This is checked before
        a pod without a controller is deleted, since it could not be brought back.
        """
        path = kinds.POD.path(meta.namespace(pod))
        with contextlib.suppress(AlreadyExists):
            await self._client.raw("POST", path, query={"dryRun": "All"}, body=orjson.dumps(pod))

    async def _wait_until_gone(self, pod: Object) -> None:
        with contextlib.suppress(NotFound):
            while True:
                current = await self._client.get(kinds.POD, meta.name(pod), meta.namespace(pod))
                if meta.uid(current) != meta.uid(pod):
                    return
                await asyncio.sleep(POLL_SECONDS)

    async def _kill(self, node: str, containers: Sequence[Object]) -> None:
        ids = [
            each["containerID"].rpartition("/")[2] for each in containers if each.get("containerID")
        ]
        # If the runtime does not respond, the kubelet kills them a little later.
        with contextlib.suppress(grpc.RpcError), self._layout.reach(f"{node}-cri") as socket:
            async with grpc.aio.insecure_channel(f"unix:{socket}") as channel:
                for each in ids:
                    request = cri.StopContainerRequest(container_id=each, timeout=0)
                    await RuntimeServiceStub(channel).StopContainer(request, timeout=KILL_SECONDS)


def _successor(pod: Object) -> Object:
    metadata = {key: value for key, value in pod["metadata"].items() if key in _KEPT_METADATA}
    spec = {key: value for key, value in pod["spec"].items() if key != "ephemeralContainers"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
