"""Expands a published volume after its claim was resized. See `expansion` for the decisions."""

from podling.kube import kinds
from podling.kube.objects import meta, volumes
from podling.kube.objects.meta import Object
from podling.node.kubelet.csi import calls, expansion, secrets
from podling.node.kubelet.csi.calls import Code, DriverError
from podling.node.kubelet.csi.context import CsiContext
from podling.node.kubelet.csi.requests import Requests

INFEASIBLE = frozenset({Code.INVALID_ARGUMENT, Code.NOT_FOUND, Code.OUT_OF_RANGE})
"""The codes with which a driver says that repeating the request cannot help."""


class Expander:
    """Follows the size of the claim that one pod uses for one PersistentVolume."""

    def __init__(self, context: CsiContext) -> None:
        self._context = context
        self._known_size: int | None = None
        self._refused_size = 0
        """A size to which the driver cannot expand the volume while it is in use."""

    async def check(self, requests: Requests) -> None:
        """Expand the volume if that is due. Raises CsiError and the API client's errors."""
        client, spec, pod = self._context.client, requests.spec, requests.pod
        name = dict(volumes.claims_of(pod))[spec.pod_volumes[0]]
        claim = await client.get(kinds.PERSISTENT_VOLUME_CLAIM, name, meta.namespace(pod))
        if self._known_size is None:
            self._known_size = expansion.size_of(claim)
        waiting = expansion.waits_for_node(claim)
        if not waiting and not expansion.grew_elsewhere(claim, self._known_size):
            return
        volume = await client.get(kinds.PERSISTENT_VOLUME, spec.name)
        size = volumes.capacity(volume).value()
        if size == self._refused_size:
            return
        if not waiting:
            await self._call(requests, size)
            return
        claim = await self._write(claim, expansion.started(claim))
        try:
            await self._call(requests, size)
        except DriverError as error:
            if error.is_final:
                infeasible, now = error.code in INFEASIBLE, self._context.clock()
                await self._write(
                    claim, expansion.failed(claim, str(error), now, infeasible=infeasible)
                )
            raise
        await self._write(claim, expansion.finished(claim, volume["spec"]["capacity"]["storage"]))
        node = self._context.node_name
        message = f'MountVolume.NodeExpandVolume succeeded for volume "{spec.name}" {node}'
        for subject in (pod, claim):
            self._context.recorder.event(subject, "Normal", "FileSystemResizeSuccessful", message)

    async def _call(self, requests: Requests, size: int) -> None:
        found = await secrets.read(self._context.client, requests, "nodeExpandSecretRef")
        try:
            async with calls.node_service(requests.driver.socket) as node:
                request = requests.expand(size, found)
                await node.NodeExpandVolume(request, timeout=self._context.timings.call)
        except DriverError as error:
            if error.code in {*INFEASIBLE, Code.FAILED_PRECONDITION, Code.UNIMPLEMENTED}:
                self._refused_size = size
            raise
        self._known_size = size

    async def _write(self, claim: Object, status: Object) -> Object:
        if not status:
            return claim
        # The resourceVersion keeps this from completing a later resize.
        patch = {"metadata": {"resourceVersion": meta.resource_version(claim)}, "status": status}
        return await self._context.client.patch(
            kinds.PERSISTENT_VOLUME_CLAIM,
            meta.name(claim),
            patch,
            meta.namespace(claim),
            subresource="status",
        )
