"""The controller that copies and moves volumes, by carrying out the steps that `plan` decides."""

import asyncio
import contextlib
import dataclasses
import math
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.storage.copies import databases, needs, plan
from podling.controlplane.controllers.storage.copies.caches import Caches, CopyConfig
from podling.controlplane.controllers.storage.copies.disks import Copied, Disk, DiskError
from podling.controlplane.controllers.storage.copies.groups import (
    STRANDING_SECONDS,
    Group,
    Observation,
    is_blocked,
)
from podling.controlplane.controllers.storage.copies.needs import Fitness, Needs
from podling.controlplane.controllers.storage.copies.steps import (
    POLL,
    RETRY,
    Adopt,
    Arrive,
    Attempt,
    Examine,
    Send,
    StopFollowing,
    Write,
)
from podling.kube import kinds
from podling.kube.client.client import STRATEGIC_MERGE_PATCH
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import (
    meta,
    own_volumes,
    pod_state,
    standing_orders,
    volume_lease,
    volume_state,
    volumes,
)
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import VolumeRecord

WORKERS: Final = 64
"""How many groups of volumes the controller can work on at once.

The number is large because a worker is busy for the whole duration of a transfer.
"""


class VolumeCopyController(KeyController):
    """Copies local volumes to other machines, and moves and recovers them.

    Its work queue has two kinds of keys: the name of the first volume of each group that shares
    pods, and the key of each evicted pod that is waiting for its volumes to move.
    """

    name = "volume-copies"

    def __init__(self, context: ControllerContext, config: CopyConfig) -> None:
        super().__init__(context, WORKERS)
        self._context = context
        self._client = context.client
        self._config = config
        self._caches = Caches(context.informers, config)
        self._rests: dict[str, tuple[object, float]] = {}
        """For each group, the `Group.settings` that were last acted on, and the time of its next
        routine check on the event loop's clock.
        """

    async def _subscribe(self) -> None:
        caches, enqueue = self._caches, self._reconciler.enqueue

        def of_volume(volume: Object) -> list[str]:
            """Return the keys to reconcile when a volume changes: those of the volume, of the
            volumes that share its pods, and of the evicted pods that wait for it to move.
            """
            others = record.together if (record := volume_state.of(volume)) else ()
            blocked = filter(is_blocked, caches.pods_of(volume))
            return [meta.name(volume), *others, *map(meta.key, blocked)]

        def of_pod(pod: Object) -> list[str]:
            return [*caches.volumes_of(pod), *([meta.key(pod)] if is_blocked(pod) else [])]

        def of_claim(claim: Object) -> Iterable[str]:
            return filter(None, [claim["spec"].get("volumeName")])

        await self._subscriptions.relate(caches.volumes, of_volume, enqueue)
        await self._subscriptions.relate(caches.pods, of_pod, enqueue)
        await self._subscriptions.relate(caches.claims, of_claim, enqueue)

    def clock_jumped(self) -> None:
        self._rests.clear()
        self._reconciler.expedite()

    async def _reconcile(self, key: str) -> Result:
        if "/" in key:
            await self._release_if_free(key)
            return DONE
        found = self._caches.together(key)
        owner = volume_state.owner(self._caches.volumes.view(key) or {})
        own = [each for each in found if volume_state.owner(each) == owner]
        if not own or meta.name(own[0]) != key:
            self._rests.pop(key, None)
            self._caches.promised.pop(key, None)
            if own:
                self._reconciler.enqueue(meta.name(own[0]))
            return DONE
        if not self._config.is_on or not all(map(self._record_of, own)):
            return await self._enroll(own)
        if await self._copy_orders(own):
            return RequeueAfter(POLL)
        pods = {meta.uid(pod): pod for each in own for pod in self._caches.pods_of(each)}
        cached = self._caches.group(owner, found, pods.values())
        for volume in own:
            claim, has_replica = self._caches.claim_of(volume), self._config.has_control_plane
            if changed := databases.enrolled(volume, claim, has_replica=has_replica(owner)):
                await self._client.update(kinds.PERSISTENT_VOLUME, changed)
                return DONE
            if databases.is_left_to_agents(volume, cached, self._caches.nodes.view(owner) or {}):
                return RequeueAfter(POLL, repeats=True)
        has_settled = cached.writers or self._context.clock() > cached.arrived + STRANDING_SECONDS
        if has_settled and not cached.is_changing:
            self._caches.promised.pop(key, None)
        settings, until = self._rests.setdefault(key, (cached.settings, -math.inf))
        idle = until - asyncio.get_running_loop().time()
        if idle > 0 and settings == cached.settings and not plan.is_urgent(cached):
            return RequeueAfter(idle, repeats=True)
        return await self._advance(key, cached, found, settings)

    async def _advance(
        self, key: str, cached: Group, found: Sequence[Object], settings: object
    ) -> Result:
        """Decide and carry out the next step in copying or moving a group of volumes.

        A step may stop pods or turn a copy into a volume, so it is decided from fresh API reads
        instead of caches. `settings` are those that were last acted on.
        """
        live = [await self._client.get(kinds.PERSISTENT_VOLUME, meta.name(each)) for each in found]
        if [*map(meta.resource_version, live)] != [*map(meta.resource_version, found)]:
            return RequeueAfter(POLL)  # The cache's update comes sooner, unless it lags.
        pods: Iterable[Object] = cached.pods
        if cached.is_changing:
            spaces = sorted({meta.namespace(self._caches.claim_of(each)) for each in live} - {""})
            pods = [p for s in spaces for p in (await self._client.list(kinds.POD, s)).items]
        group = self._caches.group(cached.owner, live, pods)
        group = dataclasses.replace(group, is_reconfigured=group.settings != settings)
        seen = await self._look(group)
        while isinstance(step := plan.decide(group, seen), Examine):
            unmet_needs = {**seen.unmet_needs, step.node: await self._unmet_need(group, step.node)}
            # A pull takes time, in which a machine may have gone.
            seen = dataclasses.replace(await self._look(group), unmet_needs=unmet_needs)
        if isinstance(step, Send) and (group.request or group.blocked_pods):
            self._caches.promised[key] = step.order.holder, group.followers
        write = await self._carry_out(group, step)
        for record in filter(None, write.records.values()):
            if record.target:
                self._caches.promised[key] = record.target, group.followers
        await self._write(live, write)
        if isinstance(step, Send) or (isinstance(step, Write) and step.wait):
            settings = group.settings  # Other steps only prepare for one of these.
        self._rests[key] = settings, asyncio.get_running_loop().time() + write.wait
        return RequeueAfter(write.wait, repeats=True)

    def _record_of(self, volume: Object) -> VolumeRecord | None:
        record = volume_state.of(volume)
        return record if record and record.cluster == self._config.cluster else None

    async def _enroll(self, own: Sequence[Object]) -> Result:
        """Annotate new PersistentVolumes with a `VolumeRecord`, or remove that annotation if the
        cluster does not copy volumes.
        """
        config = self._config
        is_alone = [*config.disks.members()] == [volume_state.owner(own[0])]
        if config.is_on and is_alone and not any(map(self._record_of, own)):
            return RequeueAfter(RETRY, repeats=True)
        for volume in own:
            identity = f"{self._context.rng.getrandbits(96):024x}"
            new = VolumeRecord(
                format=volume_state.FORMAT, cluster=config.cluster, identity=identity
            )
            record = (self._record_of(volume) or new) if config.is_on else None
            if record != volume_state.of(volume):
                if record is None:
                    await self._stop_following(volume)
                changed = volume_state.recorded(volume, record)
                await self._client.update(kinds.PERSISTENT_VOLUME, changed)
        return DONE

    async def _copy_orders(self, own: Sequence[Object]) -> bool:
        """Repeat the claims' standing orders on their volumes, and return whether any changed."""
        for volume in own:
            seconds = standing_orders.wanted(self._caches.claim_of(volume))
            if (changed := standing_orders.changed(volume, seconds=seconds)) != volume:
                await self._client.update(kinds.PERSISTENT_VOLUME, changed)
                return True
        return False

    async def _stop_following(self, volume: Object) -> None:
        owner, folder = volume_state.owner(volume), own_volumes.folder(volume["spec"]["csi"])
        with contextlib.suppress(DiskError):  # It also ends when the sweeper removes the copy.
            if folder in (await self._config.disks.look(owner, [folder])).following:
                await self._config.disks.stop_following(owner, folder)

    async def _look(self, group: Group) -> Observation:
        clock, folders = asyncio.get_running_loop().time, [each.folder for each in group.volumes]
        moved = [e.folder for e in group.volumes if e.record.handed_over and not e.record.holder]
        start = clock()
        disks: dict[str, Disk] = {}
        errors: dict[str, str] = {}

        async def look(node: str) -> None:
            former = [own_volumes.folder_on(node, each) for each in moved if node != group.owner]
            try:
                disks[node] = await self._config.disks.look(node, folders + former)
            except DiskError as error:
                errors[node] = str(error)

        await asyncio.gather(*(look(node) for node, host in group.hosts.items() if host.is_ready))
        if group.is_member:
            await look(group.owner)
        else:
            errors[group.owner] = f"no machine of the cluster has the node {group.owner}"
        return Observation(self._context.clock(), disks, errors, took=clock() - start)

    async def _unmet_need(self, group: Group, node: str) -> str:
        disks, needed, own = self._config.disks, await self._needs(group.followers), Fitness()
        try:
            found = await disks.examine(node, needed)
        except DiskError as error:
            return str(error)
        with contextlib.suppress(DiskError):
            own = await disks.examine(
                group.owner, needed if found.lacks else needed.without_pulls()
            )
        return needs.unmet_need(found, own)

    async def _needs(self, pods: Sequence[Object]) -> Needs:
        handlers, secrets, namespace = {}, [], meta.namespace(pods[0])
        for name in sorted({pod["spec"].get("runtimeClassName", "") for pod in pods} - {""}):
            with contextlib.suppress(NotFound):
                handlers[name] = (await self._client.get(kinds.RUNTIME_CLASS, name))["handler"]
        for name in sorted({name for pod in pods for name in needs.pull_secrets(pod)}):
            with contextlib.suppress(NotFound):
                secrets.append(await self._client.get(kinds.SECRET, name, namespace))
        return needs.of(pods, handlers, secrets)

    async def _carry_out(
        self, group: Group, step: Write | Adopt | Send | StopFollowing | Arrive
    ) -> Write:
        disks = self._config.disks
        match step:
            case Adopt():
                try:
                    for each in step.volumes:
                        await disks.adopt(group.owner, each.folder, each.record.identity)
                except DiskError as error:
                    return step.then(error)
                return step.then(None)
            case Send():
                return step.then(await self._send(step))
            case StopFollowing():
                with contextlib.suppress(DiskError):  # The next check repeats it.
                    await disks.stop_following(group.owner, step.folder)
                return Write(wait=POLL)
            case Arrive():
                try:
                    made = {n: await disks.arrive(step.node, a) for n, a in step.arrivals.items()}
                except DiskError as error:
                    return step.then(error)
                return step.then(made)
        return step

    async def _send(self, step: Send) -> Attempt:
        clock, began = asyncio.get_running_loop().time, self._context.clock()
        start = clock()
        outcome: Copied | DiskError
        try:
            outcome = await self._config.disks.copy(
                msgspec.structs.replace(step.order, began=began)
            )
        except DiskError as error:
            outcome = error
        return Attempt(began, clock() - start, outcome)

    async def _write(self, found: Iterable[Object], write: Write) -> None:
        """Update the volumes' annotations, and then delete the pods in `write.stop` and remove the
        finalizer from those in `write.release`.

        Raises Conflict, and does nothing further, if a volume has changed since it was read.
        """
        recorder = self._context.recorder
        for volume in (each for each in found if meta.name(each) in write.records):
            changed = volume_state.recorded(volume, write.records[meta.name(volume)])
            claim = self._caches.claim_of(volume)
            if write.owner:
                changed = await self._relocated(changed, claim, write.owner)
            if changed != volume:
                await self._client.update(kinds.PERSISTENT_VOLUME, changed)
            former = volume_state.owner(volume)
            if write.owner:
                text = f"Moved the volume from {former} to {write.owner}"
                recorder.event(claim or volume, NORMAL, "VolumeMoved", text)
            elif write.failure:
                text = f"The volume stays on {former}: {write.failure}"
                recorder.event(claim or volume, WARNING, "VolumeNotMoved", text)
        for pod in write.stop:
            with contextlib.suppress(NotFound, Conflict):
                name, namespace = meta.name(pod), meta.namespace(pod)
                grace = 0 if write.is_forced else None
                await self._client.delete(
                    kinds.POD, name, namespace, uid=meta.uid(pod), grace_period_seconds=grace
                )
        for pod in write.release:
            await self._release(pod)

    async def _relocated(self, volume: Object, claim: Object, node: str) -> Object:
        if volumes.SELECTED_NODE in meta.annotations(claim):
            patch = {"metadata": {"annotations": {volumes.SELECTED_NODE: node}}}
            kind = kinds.PERSISTENT_VOLUME_CLAIM
            await self._client.patch(kind, meta.name(claim), patch, meta.namespace(claim))
        if standing_orders.has_lease(volume):
            volume = volume_lease.ended(volume)
        labels = meta.labels(self._caches.nodes.view(node) or {})
        return own_volumes.relocated(volume, node, labels.get(own_volumes.HOSTNAME, node))

    async def _release_if_free(self, key: str) -> None:
        """Remove an evicted pod's finalizer once none of its volumes is left on its node."""
        pod = self._caches.pods.view(key)
        if pod is None or not is_blocked(pod):
            return
        for _, claim_name in volumes.claims_of(pod):
            with contextlib.suppress(NotFound, KeyError):
                kind = kinds.PERSISTENT_VOLUME_CLAIM
                claim = await self._client.get(kind, claim_name, meta.namespace(pod))
                name = claim["spec"]["volumeName"]
                volume = await self._client.get(kinds.PERSISTENT_VOLUME, name)
                is_here = volume_state.owner(volume) == pod_state.node_name(pod)
                if is_here and self._record_of(volume) and self._caches.is_managed(volume):
                    return
        await self._release(pod)

    async def _release(self, pod: Object) -> None:
        """Remove a pod's finalizer by a patch, since the kubelet keeps updating a stopping pod."""
        metadata = {
            "uid": meta.uid(pod),
            "$deleteFromPrimitiveList/finalizers": [volume_state.FINALIZER],
        }
        with contextlib.suppress(NotFound):
            await self._client.patch(
                kinds.POD,
                meta.name(pod),
                {"metadata": metadata},
                meta.namespace(pod),
                content_type=STRATEGIC_MERGE_PATCH,
            )
