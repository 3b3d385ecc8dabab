"""Drains, moves, stops and loses machines at random, under pods that write to local volumes.

Unlike a scenario, this has no run without faults to be compared with. `volume_writers` judges it
as it goes, and at the end the pods must run again, with a copy, and no data may have been deleted.
"""

import asyncio
import contextlib
import copy
from collections.abc import Callable
from random import Random
from typing import Any

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, pod_state, volume_state
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import Request, State, VolumeRecord
from podling.tools.simulate.cluster.disks import SimulatedDisks
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import TIMEOUT, User
from podling.tools.simulate.cluster.volume_writers import Writers
from podling.tools.simulate.cluster.world import World, WorldConfig
from podling.tools.simulate.traces import Violation

CLAIMS = ("data", "wal")


class Operator:
    """What a user does to a cluster whose application has two volumes."""

    def __init__(self, user: User, world: World) -> None:
        assert world.disks is not None
        self.user = user
        self.disks: SimulatedDisks = world.disks
        self.writers = Writers(user, self.disks)
        tasks = TaskSet("writers", lambda _, error: world.trace.fail("safety", str(error)))
        tasks.spawn(self.writers.run(), name="run")

    async def deploy(self, **pod: Any) -> None:
        for name in CLAIMS:
            await self.user.create(kinds.PERSISTENT_VOLUME_CLAIM, name, specs.claim())
        volumes = [{"name": n, "persistentVolumeClaim": {"claimName": n}} for n in CLAIMS]
        template = specs.template("db", volumes=volumes, **pod)
        spec = specs.selecting("db", template=template, strategy={"type": "Recreate"})
        await self.user.create(kinds.DEPLOYMENT, "db", spec)
        await self.until("the pod writes", lambda: self.writers.written)

    def volume(self, claim: str = CLAIMS[0]) -> Object:
        spec = self.user.state.get(kinds.PERSISTENT_VOLUME_CLAIM, claim).get("spec", {})
        return self.user.state.get(kinds.PERSISTENT_VOLUME, spec.get("volumeName", ""))

    def record(self, claim: str = CLAIMS[0]) -> VolumeRecord:
        empty = VolumeRecord(format=volume_state.FORMAT, cluster=0, identity="")
        return volume_state.of(self.volume(claim)) or empty

    @property
    def owner(self) -> str:
        return volume_state.owner(self.volume())

    async def until(self, what: str, holds: Callable[[], object], seconds: float = TIMEOUT) -> None:
        """Wait for a condition on the disks too. Raises Violation."""
        for _ in range(int(seconds * 4)):
            if holds():
                return
            await asyncio.sleep(0.25)
        raise Violation("progress", f"timed out waiting until {what}: {self.record()}")

    async def until_copied(self) -> None:
        """Wait for a write, and for a copy that has it."""
        name, before = meta.name(self.volume()), dict(self.writers.written)
        await self.until("the pod writes", lambda: self.writers.written[name] != before.get(name))
        last = self.writers.written[name][-1]

        def has_it() -> bool:
            drive = self.disks.drives.get(self.record().holder)
            return drive is not None and last in drive.copies.get(name, (None, ()))[1]

        await self.until("there is a new copy", has_it)

    async def until_recorded(self) -> None:
        """Wait until the records have later versions than the owner's directories have now."""
        marks = self.disks.drives[self.owner].marks
        old = {e: marks[own_volumes.folder(self.volume(e)["spec"]["csi"])].version for e in CLAIMS}
        await self.until(
            "a new copy is recorded", lambda: all(self.record(e).version > old[e] for e in CLAIMS)
        )

    async def ask(self, request: Request, destination: str = "", claim: str = CLAIMS[0]) -> None:
        while True:
            with contextlib.suppress(Conflict):
                asked = volume_state.requested(self.volume(claim), request, destination)
                await self.user.client.update(kinds.PERSISTENT_VOLUME, asked)
                break
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.01)

    async def request(self, request: Request, destination: str = "") -> str:
        """Return why a request has failed, or ""."""
        await self.ask(request, destination)
        await self.until("the request ends", lambda: not self.record().request)
        return self.record().failure

    async def evict(self, node: str) -> list[str]:
        """Begin a drain, and return the UIDs of the pods."""
        await self.user.change(kinds.NODE, node, unschedulable=True)
        pods = [pod for pod in self.user.state.of(kinds.POD) if pod_state.node_name(pod) == node]
        for pod in pods:
            with contextlib.suppress(NotFound):
                await self.user.evict(meta.name(pod))
        return [*map(meta.uid, pods)]

    async def drain(self, node: str) -> None:
        uids = {*await self.evict(node)}
        await self.until(
            "the drain returns",
            lambda: uids.isdisjoint(map(meta.uid, self.user.state.of(kinds.POD))),
        )

    def stop_node(self, node: str) -> None:
        drive = self.disks.drives[node]
        drive.node_runs = False
        drive.mounts.clear()
        self.user.machines.stop_kubelet(node)

    def power_off(self, node: str) -> None:
        self.stop_node(node)
        self.disks.drives[node].is_up = False

    async def down(self, node: str, seconds: float = 60) -> None:
        self.stop_node(node)
        if node == self.owner:
            await self.ask(Request.FINAL_SYNC)
            with contextlib.suppress(Violation):
                await self.until("the copy is complete", self._has_rested, seconds)
        self.power_off(node)

    def _has_rested(self) -> bool:
        states = {self.record(each).state for each in CLAIMS}
        return states == {State.COMPLETE} or not self.record().request

    async def remove(self, node: str) -> None:
        self.disks.drives[node].is_member = False
        await self.user.machines.delete_instance(node)
        await self.user.delete(kinds.NODE, node)

    async def bring_back(self, node: str) -> None:
        drive = self.disks.drives[node]
        was_running, was_member = drive.node_runs, drive.is_member
        drive.is_up = drive.node_runs = drive.is_member = True
        drive.is_full = False
        if not was_member:
            await self.user.machines.create_instance(autoscaled=False, name=node)
        elif not was_running:
            self.user.machines.start_kubelet(node)
        await self.until("it has a Node", lambda: self.user.state.get(kinds.NODE, node))
        await self.user.change(kinds.NODE, node, unschedulable=False)


async def _mishap(operator: Operator, rng: Random) -> None:
    """Begin something, interrupt it at some point, and repair the machines."""
    drives, owner = operator.disks.drives, operator.owner
    other = rng.choice([node for node in drives if node != owner])
    match rng.choice(("drain", "drain", "move", "move", "evacuate", "down", "nothing")):
        case "drain":
            await operator.evict(owner)
        case "move":
            await operator.ask(Request.MOVE, other, rng.choice(CLAIMS))
        case "evacuate":
            await operator.ask(Request.EVACUATE)
        case "down":
            await operator.down(owner, rng.uniform(0, 10))
    await asyncio.sleep(rng.choice((2, 6, 20)) * rng.random())
    victim = rng.choice((owner, owner, other))
    match rng.choice(("power", "loss", "loss", "full", "old disk", "nothing")):
        case "power":
            operator.power_off(victim)
        case "loss":
            operator.power_off(victim)
            await operator.remove(victim)
            if rng.random() < 0.7:
                await operator.ask(Request.RECOVER)
        case "full":
            drives[other].is_full = True
        case "old disk":
            await _roll_back(operator, owner)
    await asyncio.sleep(rng.choice((2, 60)) * rng.random())
    for node in drives:
        await operator.bring_back(node)


async def _roll_back(operator: Operator, node: str) -> None:
    """Give the owner a disk that is older than the recorded copy, or a new one, and recover."""
    drives = operator.disks.drives
    for each in drives:
        await operator.bring_back(each)
    await operator.until_copied()
    old = copy.deepcopy(drives[node := operator.owner])
    await operator.until_recorded()
    await operator.until_copied()
    if node != operator.owner or not all(operator.record(each).holder for each in CLAIMS):
        return
    operator.power_off(node)
    drives[node].folders, drives[node].marks = old.folders, old.marks
    await operator.bring_back(node)
    while operator.owner == node:
        await operator.request(Request.RECOVER)


def run(seed: int, mishaps: int = 8) -> World:
    """Raises Violation."""
    world, rng = World(WorldConfig(seed, max_nodes=3, has_disks=True)), Random(seed)

    async def scenario(user: User) -> None:
        operator = Operator(user, world)
        for drive in operator.disks.drives.values():
            drive.is_previous_release = rng.random() < 0.15
        await operator.deploy()
        await operator.until_copied()
        world.faults.active, operator.disks.loss_rate = True, rng.choice((0.0, 0.02, 0.1))
        for _ in range(mishaps):
            await _mishap(operator, rng)
            if rng.random() < 0.7:
                await operator.until_copied()
        world.faults.active, operator.disks.loss_rate = False, 0.0
        await asyncio.sleep(120)
        await operator.until_copied()
        _check_end(operator)

    world.run(scenario)
    return world


def _check_end(operator: Operator) -> None:
    writers, drives = operator.writers, operator.disks.drives.values()
    for name, content in operator.disks.deleted:
        if not {*content} <= {*writers.written[name]}.union(*writers.lost):
            raise Violation("nothing is deleted", f"a directory of {name} had more")
    places = sum(len(drive.folders) + len(drive.copies) for drive in drives)
    if places != 2 * len(CLAIMS):
        raise Violation("no leftovers", f"there are {places} directories and copies")
