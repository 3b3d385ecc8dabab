"""One CSI volume of one pod: collects what the driver's calls need, and makes them in order."""

import contextlib
import logging
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial

from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects import csi_volumes, timestamps
from podling.kube.objects.errors import ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.node.csipb import csi_pb2 as csi
from podling.node.isolation_levels import Feature
from podling.node.kubelet.containers.references import (
    PublishedVolume,
    TokenReference,
    VolumeError,
)
from podling.node.kubelet.csi import calls, secrets, specs
from podling.node.kubelet.csi.calls import CsiError
from podling.node.kubelet.csi.context import CsiContext
from podling.node.kubelet.csi.driver_info import Capability
from podling.node.kubelet.csi.expander import Expander
from podling.node.kubelet.csi.node_volume import NodeVolume
from podling.node.kubelet.csi.node_volumes import NodeVolumes
from podling.node.kubelet.csi.registry import DriverRegistry
from podling.node.kubelet.csi.requests import Requests
from podling.node.kubelet.csi.specs import VolumeSpec

log = logging.getLogger(__name__)

MAY_NOT_MOUNT = (
    "this node may not mount file systems, which CSI drivers need: run Podling as root, or use "
    "the StorageClass podling-local or podling-shared"
)
TOKEN_SECONDS = 3600
"""The lifetime of a token if the CSIDriver does not name one."""
_USAGE_FIELDS = {
    csi.VolumeUsage.BYTES: ("capacityBytes", "usedBytes", "availableBytes"),
    csi.VolumeUsage.INODES: ("inodes", "inodesUsed", "inodesFree"),
}


class Publication:
    """A volume that is published for a pod. `publish` creates one."""

    def __init__(
        self,
        context: CsiContext,
        drivers: DriverRegistry,
        volume: NodeVolume,
        requests: Requests,
        attachment: Mapping[str, str],
    ) -> None:
        self._context = context
        self._drivers = drivers
        self._volume = volume
        self._requests = requests
        self._attachment = attachment
        self._tokens = context.tokens()
        self._expander = Expander(context)
        self.spec = requests.spec
        self.stats: Object = {}
        """The VolumeStats fields from the latest `measure`."""

    @property
    def result(self) -> PublishedVolume:
        by_driver = self._requests.driver.can(Capability.VOLUME_MOUNT_GROUP)
        policy = self._requests.csi_driver.get("fsGroupPolicy")
        by_kubelet = not by_driver and specs.takes_fs_group(self.spec, policy)
        return PublishedVolume(str(self._context.root / self.spec.target_path), by_kubelet)

    async def mount(self) -> None:
        """Stage the volume if necessary, and publish it. Raises VolumeError."""
        client, volume = self._context.client, self._volume
        with failure_of("SetUp", self.spec):
            requests = self._current()
        if requests.is_staged and not volume.is_staged:
            with failure_of("MountDevice", self.spec):
                found = await secrets.read(client, requests, "nodeStageSecretRef")
                stage = requests.stage(self._attachment, found)
                await volume.exclusively(partial(volume.stage, requests.driver, stage))
        with failure_of("SetUp", self.spec):
            found = await secrets.read(client, requests, "nodePublishSecretRef")
            request = requests.publish(self._attachment, found, await self._read_tokens())
            await volume.exclusively(partial(volume.publish, requests.driver, self.spec, request))

    @property
    def is_republished(self) -> bool:
        return bool(self._requests.csi_driver.get("requiresRepublish"))

    @property
    def is_expandable(self) -> bool:
        can_expand = self._requests.driver.can(Capability.EXPAND_VOLUME)
        return can_expand and self.spec.persistent is not None and not self.spec.read_only

    async def republish(self) -> None:
        """Publish again, with current secrets and tokens. A failure is recorded as an Event."""
        try:
            await self.mount()
        except VolumeError as error:
            self._context.recorder.event(self._requests.pod, "Warning", "FailedMount", str(error))

    async def expand(self) -> None:
        """Expand the volume if its claim waits for that. A driver's failure becomes an Event."""
        with contextlib.suppress(CsiError):  # A missing driver matters only if a call is due.
            self._current()
        try:
            await self._volume.exclusively(lambda: self._expander.check(self._requests))
        except CsiError as error:
            message = f'MountVolume.NodeExpandVolume failed for volume "{self.spec.name}" : {error}'
            self._context.recorder.event(
                self._requests.pod, "Warning", "VolumeResizeFailed", message
            )
        except (ApiError, TransportError) as error:
            level = logging.DEBUG if isinstance(error, Conflict | NotFound) else logging.WARNING
            log.log(level, "cannot check the size of volume %s: %s", self.spec.name, error)

    async def measure(self) -> None:
        """Update `stats`, which are empty if the driver does not give any."""
        if not self._requests.driver.can(Capability.GET_VOLUME_STATS):
            return
        try:
            usage = await self._volume.exclusively(self._usage)
        except CsiError as error:
            log.debug("cannot get the usage of volume %s: %s", self.spec.name, error)
            usage = []
        self.stats = {
            name: value
            for each in usage
            for name, value in zip(
                _USAGE_FIELDS.get(each.unit, ()),
                (each.total, each.used, each.available),
                strict=False,
            )
        }

    async def _usage(self) -> list[csi.VolumeUsage]:
        requests, timeout = self._current(), self._context.timings.query
        async with calls.node_service(requests.driver.socket) as node:
            return list((await node.NodeGetVolumeStats(requests.stats(), timeout=timeout)).usage)

    def _current(self) -> Requests:
        """Return the requests for the driver's latest registration. Raises CsiError."""
        self._requests = replace(self._requests, driver=self._drivers.get(self.spec.driver))
        return self._requests

    async def _read_tokens(self) -> dict[str, Object]:
        found = {}
        for wanted in self._requests.csi_driver.get("tokenRequests") or ():
            audience = wanted.get("audience") or ""
            reference = TokenReference(audience, wanted.get("expirationSeconds") or TOKEN_SECONDS)
            token = await self._tokens.token(self._requests.pod, reference)
            end = timestamps.format_time(token.end)
            found[audience] = {"token": token.text, "expirationTimestamp": end}
        return found


async def publish(
    context: CsiContext,
    drivers: DriverRegistry,
    volumes: NodeVolumes,
    pod: Object,
    spec: VolumeSpec,
) -> Publication:
    """Wait until the volume is attached, and have its driver mount it. Raises VolumeError."""
    with failure_of("SetUp", spec):
        if Feature.PRIVILEGES in context.facts.lacking(""):
            raise CsiError(MAY_NOT_MOUNT)
        driver = await drivers.wait(spec.driver, context.timings.registration)
        csi_driver = None
        with contextlib.suppress(NotFound):
            csi_driver = await context.client.get(kinds.CSI_DRIVER, spec.driver)
        if refusal := specs.refusal(spec, pod, csi_driver):
            raise CsiError(refusal)
    attached = spec.persistent is not None and csi_volumes.needs_attachment(csi_driver)
    volume = volumes.use(spec, needs_attachment=attached)
    with failure_of("WaitForAttach", spec):
        attachment = await volumes.report.attachment(spec.driver, spec.handle) if attached else {}
    requests = Requests(
        pod, spec, driver, (csi_driver or {}).get("spec") or {}, volume.staging_path
    )
    publication = Publication(context, drivers, volume, requests, attachment)
    await publication.mount()
    if publication.is_expandable:
        await publication.expand()
    return publication


@contextlib.contextmanager
def failure_of(step: str, spec: VolumeSpec) -> Iterator[None]:
    """Turn the errors inside the context into a VolumeError with upstream's name for the step."""
    try:
        yield
    except (CsiError, OSError, ApiError, TransportError) as error:
        raise VolumeError(f'MountVolume.{step} failed for volume "{spec.name}" : {error}') from None
