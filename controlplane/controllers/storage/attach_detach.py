"""Attaches CSI volumes to the nodes of their pods, and detaches them when they are unused.

It writes VolumeAttachments, which a driver's external attacher acts on, and the Nodes'
`volumesAttached`; see `csi_volumes` for the protocol. The caches only tell whether there is
something to do. Before it writes, it reads the attachments and Nodes anew and decides again.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.deletion import delete_if_present
from podling.controlplane.controllers.storage import attachment_plan
from podling.controlplane.controllers.storage.attachment_caches import AttachmentCaches, listed_as
from podling.controlplane.controllers.storage.attachment_plan import Plan, Site, Step
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import meta
from podling.kube.objects.csi_volumes import VOLUME
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.meta import Object

DOUBT_SECONDS: Final = 60.0
"""Time for which a request that got no answer may still take effect in the API server."""
RECHECK_SECONDS: Final = 5.0
"""Time until the next look if the caches lag, as they may never show a short-lived object."""


@dataclass(slots=True)
class _Memory:
    """What no object records about a volume."""

    unwanted_since: dict[str, float] = field(default_factory=dict)
    doubtful_until: dict[str, float] = field(default_factory=dict)
    warned: set[tuple[str, str]] = field(default_factory=set)
    """The UID of each pod that has been warned, with the message."""


class AttachDetachController(KeyController):
    """Reconciles the attachments of each CSI volume with the pods that use it."""

    name = "attach-detach"

    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context)
        self._context = context
        self._client = context.client
        self._caches = AttachmentCaches(context.informers)
        self._memories: dict[str, _Memory] = {}
        # With more workers, the volumes of a node would only conflict over its status.

    async def _subscribe(self) -> None:
        for informer, _ in self._caches.relations:
            await informer.wait_synced()
        for informer, relate in self._caches.relations:
            await self._subscriptions.relate(informer, relate, self._reconciler.enqueue)
        await self._subscriptions.add(self._caches.nodes, self._node_changed)

    def clock_jumped(self) -> None:
        self._reconciler.expedite()

    def _node_changed(self, name: str) -> None:
        for key in self._caches.of_node(name):
            self._reconciler.enqueue(key)

    async def _reconcile(self, key: str) -> Result:
        memory = self._memories.setdefault(key, _Memory())
        exclusive = attachment_plan.is_exclusive(self._caches.volumes(key))
        # The time is taken first: a doubt that has ended by now is settled by the reads below.
        now = self._context.clock()
        memory.doubtful_until = {n: end for n, end in memory.doubtful_until.items() if end > now}
        sites = self._sites(key, self._caches.attachments(key), {}, now)
        plan = attachment_plan.plan(sites, now, exclusive=exclusive)
        lags = False
        if plan.steps:
            attachments = await self._read_attachments(key)
            nodes = {n: await self._read_node(n) for n in (sites if exclusive else plan.steps)}
            sites = self._sites(key, attachments, nodes, now)
            exclusive = attachment_plan.is_exclusive(self._caches.volumes(key))
            cached, plan = plan, attachment_plan.plan(sites, now, exclusive=exclusive)
            lags = plan.steps != cached.steps
            for name, step in plan.steps.items():
                if name in nodes:
                    await self._take(step, name, sites[name], memory)
        self._warn(plan, memory)
        if memory == _Memory():
            del self._memories[key]
        if lags:
            return RequeueAfter(RECHECK_SECONDS, repeats=True)
        return RequeueAfter(min(plan.deadlines) - now) if plan.deadlines else DONE

    def _sites(
        self, key: str, attachments: list[Object], read: Mapping[str, Object | None], now: float
    ) -> dict[str, Site]:
        """Return the volume's sites, and note since when each is unwanted. The Nodes in `read`
        take the place of the cached ones.
        """
        memory, consumers = self._memories[key], self._caches.consumers(key)
        attached: dict[str, list[Object]] = {}
        for each in attachments:
            attached.setdefault(each["spec"]["nodeName"], []).append(each)
        listing = self._caches.listing_nodes(key)
        names = {*consumers, *attached, *listing, *memory.doubtful_until, *read}
        since = memory.unwanted_since
        memory.unwanted_since = {name: since.get(name, now) for name in names - consumers.keys()}
        sites = {}
        for name in sorted(names):
            node = read[name] if name in read else self._caches.nodes.view(name)
            sites[name] = Site(
                listed_as(key, node or {}) or key,
                node,
                consumers.get(name, ()),
                attached.get(name, ()),
                memory.unwanted_since.get(name),
                memory.doubtful_until.get(name),
            )
        return sites

    async def _read_attachments(self, key: str) -> list[Object]:
        """Return the volume's attachments as they are now. Those that another program has created
        lack the label, and come from the cache.
        """
        digest = attachment_plan.digest(key)
        own = await self._client.list(kinds.VOLUME_ATTACHMENT, label_selector=f"{VOLUME}={digest}")
        cached = self._caches.attachments(key)
        return [*own.items, *(each for each in cached if meta.labels(each).get(VOLUME) != digest)]

    async def _read_node(self, name: str) -> Object | None:
        try:
            return await self._client.get(kinds.NODE, name)
        except NotFound:
            return None

    async def _take(self, step: Step, node_name: str, site: Site, memory: _Memory) -> None:
        if step is Step.ATTACH:
            await self._attach(node_name, site, memory)
            return
        if site.node is not None and (step is Step.REPORT or site.is_reported):
            await self._report(site.node, site.volume, attached=step is Step.REPORT)
        if step is Step.REPORT:
            for each in site.consumers:
                text = f'AttachVolume.Attach succeeded for volume "{meta.name(each.volume)}" '
                self._context.recorder.event(each.pod, NORMAL, "SuccessfulAttachVolume", text)
        elif (attachment := site.attachment) is not None:
            await delete_if_present(self._client, kinds.VOLUME_ATTACHMENT, attachment)

    async def _attach(self, node_name: str, site: Site, memory: _Memory) -> None:
        volume = site.consumers[0].volume
        exclusive = attachment_plan.is_exclusive([volume, *self._caches.volumes(site.volume)])
        attachment = attachment_plan.new_attachment(volume, node_name, exclusive=exclusive)
        answered = False
        try:
            await self._client.create(kinds.VOLUME_ATTACHMENT, attachment)
            answered = True
        except ApiError as error:
            answered = error.code < 500
            for each in site.consumers if error.code != 409 else ():
                text = attachment_plan.failure(each, str(error))
                self._context.recorder.event(each.pod, WARNING, "FailedAttachVolume", text)
            raise
        finally:
            if not answered:
                memory.doubtful_until[node_name] = self._context.clock() + DOUBT_SECONDS

    async def _report(self, node: Object, volume: str, *, attached: bool) -> None:
        """Add a volume to `volumesAttached`, or remove it. Raises Conflict if the Node has changed,
        since its kubelet may have begun to use the volume.
        """
        listed = (node.get("status") or {}).get("volumesAttached") or ()
        entries = [each for each in listed if each["name"] != volume]
        if attached:
            entries.append({"name": volume, "devicePath": ""})
        patch = {
            "metadata": {"resourceVersion": meta.resource_version(node)},
            "status": {"volumesAttached": entries or None},
        }
        await self._client.patch(kinds.NODE, meta.name(node), patch, subresource="status")

    def _warn(self, plan: Plan, memory: _Memory) -> None:
        for pod, text in plan.warnings:
            if (meta.uid(pod), text) not in memory.warned:
                self._context.recorder.event(pod, WARNING, "FailedAttachVolume", text)
        memory.warned = {(meta.uid(pod), text) for pod, text in plan.warnings}
