"""Does what the requests of `messages` ask for one project, with an administrator's client."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Collection, Mapping

import msgspec

from podling.aiokit.system import ids
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.volume_provisioner import new_volume
from podling.diagnosis import local_volumes
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import (
    database_roles,
    meta,
    own_volumes,
    volume_retention,
    volume_state,
    volumes,
)
from podling.kube.objects.errors import BadRequest, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import FAILED_INIT, SETS_PASSWORD
from podling.operate.backups.saved_volumes import Volume
from podling.operate.project_backups import placement
from podling.operate.project_backups.machines import Machines
from podling.operate.project_backups.messages import (
    VOLUMES_MAX,
    Fill,
    Header,
    Order,
    SavedVolume,
    Target,
)
from podling.operate.project_backups.placement import Claimed
from podling.operate.volumes import last_backups, process_command
from podling.operate.volumes.agent import capture_stream

CLAIM, VOLUME = kinds.PERSISTENT_VOLUME_CLAIM, kinds.PERSISTENT_VOLUME


class ProjectBackups:
    """Methods raise ApiError, and those that reach machines also OSError and ValueError."""

    def __init__(self, layout: Layout, client: Client, namespace: Object, clock: WallClock) -> None:
        self._layout = layout
        self._client = client
        self._namespace = namespace
        self._project = meta.name(namespace)
        self._clock = clock

    async def save(self) -> AsyncGenerator[bytes]:
        """Return the frames of a backup, whose making begins when they are read."""
        saved, sources = {}, []
        for name, each in (await self._claimed()).items():
            if (folder := each.folder) and each.volume:
                notes, pause = meta.annotations(each.claim), own_volumes.longest_pause(each.claim)
                saved[name] = SavedVolume(meta.name(each.volume), SETS_PASSWORD in notes)
                sources.append(Volume(folder, name, pause, database_roles.WANTED in notes))
        if not 0 < len(saved) <= VOLUMES_MAX:
            count = f"more than {VOLUMES_MAX}" if saved else "no"
            raise BadRequest(f"{self._project} has {count} volumes")
        header = Header(self._project, meta.uid(self._namespace), self._clock(), saved)
        command = process_command("podling.operate.project_backups.saving", self._layout.root)
        return capture_stream.output_of(command, msgspec.json.encode((header, sources)))

    async def note_saved(self, header: Header) -> None:
        patch = last_backups.patch(
            local_volumes.LAST_PROJECT_BACKUP, min(header.time, self._clock())
        )
        for name, each in (await self._claimed()).items():
            saved = header.volumes.get(name)
            if saved and each.volume and saved.volume == meta.name(each.volume):
                await self._client.patch(VOLUME, saved.volume, patch)

    async def places(self, wanted: Collection[str]) -> dict[str, str]:
        """Return the node that gets each claim's restored data, or "" for a shared volume."""
        return await self._places(await self._claimed(), wanted)

    async def fill(self, fill: Fill) -> dict[str, str]:
        """Make a deleted volume for each claim from the upload, and return their names."""
        claimed, uid = await self._claimed(), meta.uid(self._namespace)
        made, targets = {}, {}
        for name, node in (await self._places(claimed, fill.sizes)).items():
            if (source := fill.sources.get(name, name)) in made:
                raise BadRequest(f"the saved volume {source} is named twice")
            made[source] = await self._new_volume(claimed[name], node, name in fill.sets_password)
            folder = own_volumes.folder(made[source]["spec"]["csi"])
            targets[source] = Target(folder, fill.sizes[name], claimed[name].folder)
        machines = Machines(self._layout, uid)
        async with contextlib.AsyncExitStack() as undoing:
            for order in machines.by_machine(Order(uid, fill.digest, targets)):
                for name, target in order.targets.items():
                    undoing.push_async_callback(self._undo, machines, made[name], target.folder)
                await machines.fill(order)
                for name in order.targets:  # From now on, the cluster erases what stays unused.
                    await asyncio.shield(self._client.create(VOLUME, made[name]))
            undoing.pop_all()
        return {each["spec"]["claimRef"]["name"]: meta.name(each) for each in made.values()}

    async def _undo(self, machines: Machines, volume: Object, folder: str) -> None:
        discarded = volume_retention.Retention(format=volume_retention.FORMAT, is_discarded=True)
        notes = {volume_retention.ANNOTATION: msgspec.json.encode(discarded).decode()}
        patch = {"metadata": {"annotations": notes}}
        try:
            await self._client.patch(VOLUME, meta.name(volume), patch)
        except NotFound:
            with contextlib.suppress(OSError):
                await machines.remove_folder(folder)

    async def _claimed(self) -> dict[str, Claimed]:
        claims = (await self._client.list(CLAIM, self._project)).items
        stored = {meta.name(each): each for each in (await self._client.list(VOLUME)).items}
        found = {}
        for claim in (each for each in claims if not volume_state.is_ephemeral(each)):
            volume = stored.get(claim["spec"].get("volumeName", ""))
            is_own = volume is not None and volumes.belongs_to(volume, claim)
            found[meta.name(claim)] = Claimed(claim, volume if is_own else None)
        return found

    async def _places(
        self, claimed: Mapping[str, Claimed], wanted: Collection[str]
    ) -> dict[str, str]:
        if lacking := sorted({*wanted} - claimed.keys()):
            raise BadRequest(
                f"{self._project} has no volume {', '.join(lacking)}, and its volumes are: "
                f"{', '.join(claimed) or 'none'}. Deploy it with the same volumes first, or choose "
                "among those of the backup with --volume, which also takes SAVED=NAME"
            )
        drivers = {name: (await self._class_of(claimed[name]))["provisioner"] for name in wanted}
        local = [name for name in wanted if drivers[name] == own_volumes.LOCAL]
        owners = {name: volume_state.owner(each.volume or {}) for name, each in claimed.items()}
        workloads = [
            each
            for kind in (kinds.DEPLOYMENT, kinds.JOB, kinds.CRON_JOB)
            for each in (await self._client.list(kind, self._project)).items
        ]
        nodes = (await self._client.list(kinds.NODE)).items
        present = {name: node for name, node in owners.items() if node}
        return dict.fromkeys(wanted, "") | placement.nodes_for(local, present, workloads, nodes)

    async def _class_of(self, claimed: Claimed) -> Object:
        """Return a claim's StorageClass, with the driver that makes its volumes."""
        name, driver = volumes.class_of(claimed.claim), claimed.folder.partition("/")[0]
        if not driver and name:
            driver = (await self._client.get(kinds.STORAGE_CLASS, name))["provisioner"]
        if driver not in own_volumes.DRIVERS:
            raise BadRequest(f"the volume {meta.name(claimed.claim)} is not one of Podling's own")
        return {"metadata": {"name": name}, "provisioner": driver}

    async def _new_volume(self, claimed: Claimed, node: str, sets_password: bool) -> Object:
        """Return a PersistentVolume like that of a deleted claim, which the cluster retains."""
        notes = {k: v for k, v in meta.annotations(claimed.claim).items() if k != FAILED_INIT}
        notes |= {SETS_PASSWORD: "true"} if sets_password else {}
        metadata = {**meta.metadata(claimed.claim), "uid": ids.random_uuid(), "annotations": notes}
        claim = claimed.claim | {"metadata": metadata}
        host = await self._client.get(kinds.NODE, node) if node else None
        volume = new_volume(claim, await self._class_of(claimed), host)
        return volume_retention.recorded(volume, volume_retention.new(claim, self._namespace))
