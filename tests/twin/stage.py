"""Plays scenarios on one side, each in a namespace of its own, and records what happens."""

import asyncio
import contextlib

from tests.twin.kubelets import Kubelets
from tests.twin.objects import DEFINITION, thing
from tests.twin.sides import TIMEOUT
from tests.waiting import until

WATCHED = """Pod Node Namespace Event Deployment ReplicaSet ReplicationController StatefulSet
    DaemonSet ControllerRevision Job CronJob PodDisruptionBudget HorizontalPodAutoscaler Service
    Endpoints EndpointSlice ConfigMap Secret ServiceAccount ResourceQuota PersistentVolume
    PersistentVolumeClaim VolumeAttachment ClusterRole ResourceClaim Widget"""

CLEARED = """HorizontalPodAutoscaler PodDisruptionBudget Service CronJob Job Deployment ReplicaSet
    ReplicationController StatefulSet DaemonSet Pod PersistentVolumeClaim"""
"""The kinds that would keep controllers busy after a scenario, in the order of their deletion."""

TRIGGER_TIME = "endpoints.kubernetes.io/last-change-trigger-time"
"""An annotation that comes and goes with upstream's retries."""


class Cluster:
    """One side with its kubelets. It hands every change to the stages that it concerns."""

    def __init__(self, side, clock):
        self.side = side
        self.kubelets = Kubelets(side, clock)
        self.stages = {}

    @contextlib.asynccontextmanager
    async def running(self, heartbeat=20):
        async def serves_widgets():
            return "Widget" in await self.side.discover()

        await self.side.create(DEFINITION)
        await until(serves_widgets, "Widgets are served", seconds=TIMEOUT, pause=0.2)
        await self.side.until_found(self.side.path("Widget"))
        await self.side.until_found(self.side.path("ServiceAccount", "default", "default"))
        duties = [self.kubelets.run_pods(), self.kubelets.renew_leases(heartbeat)]
        duties += map(self._follow, WATCHED.split())
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(duty) for duty in duties]
            yield self
            for task in tasks:
                task.cancel()

    async def _follow(self, kind):
        async for change, obj in self.side.watch(kind):
            if kind == "Node" and change == "DELETED":
                self.kubelets.nodes.discard(obj["metadata"]["name"])
            elif kind == "Node" and obj["metadata"]["uid"] not in self.kubelets.silenced:
                self.kubelets.nodes.add(obj["metadata"]["name"])
            for stage in self.stages.values():
                if stage.owns(obj):
                    stage.note(change, obj)

    async def replace_nodes(self, nodes):
        async def are_untainted():
            return "not-ready" not in str(await self.side.must("GET", self.side.path("Node")))

        await self.side.must("DELETE", self.side.path("Node"))
        for node in nodes:
            # Upstream remembers when it last heard from an earlier node of this name.
            await self.kubelets.renew_lease(node["metadata"]["name"])
            await self.side.create(node)
        await until(are_untainted, "new nodes are ready", seconds=TIMEOUT, pause=0.2)


class Stage:
    """One run of a scenario on one side, from `begin` to `end`. Steps act on it."""

    def __init__(self, cluster, scenario, namespace):
        self.cluster = cluster
        self.side = cluster.side
        self.scenario = scenario
        self.namespace = namespace
        self.objects = {}
        """The objects that exist, by UID, oldest first."""
        self.ever = {}
        """The last state of all objects that have existed."""
        self.events = {}
        self.journal = []
        """The creations and removals of pods, in order."""
        self.answers = []
        """The responses to the latest steps."""
        self.changes = 0
        self.had_trigger_time = False
        self.behaviors = {}
        """How pods behave if not as their image says, by UID."""
        self.lingering = False
        self.leftovers = []
        """The paths of the cluster-scoped objects that the steps have created."""

    def owns(self, obj):
        subject = obj.get("involvedObject") or obj["metadata"]
        kind = subject.get("kind", obj["kind"])
        if kind in ("Node", "VolumeAttachment"):
            is_private = subject["name"].startswith(self.namespace)
            return (is_private or self.scenario.nodes is not None) and obj["kind"] != "Event"
        return self.namespace in (subject.get("namespace") or subject.get("name", ""))

    def note(self, change, obj):
        uid = obj["metadata"]["uid"]
        if obj["kind"] == "Event":
            if change == "ADDED":
                self.changes += 1
            self.events[uid] = obj
            return
        self.changes += 1
        if obj["metadata"].get("annotations", {}).pop(TRIGGER_TIME, None):
            self.had_trigger_time = True
        self.objects[uid] = self.ever[uid] = obj
        if change == "DELETED":
            del self.objects[uid]
        if obj["kind"] == "Pod":
            self.wake(uid)
            if change != "MODIFIED":
                self.journal.append(f"{change} {obj['metadata']['name']}")

    def of(self, kind):
        return [obj for obj in self.objects.values() if obj["kind"] == kind]

    def behavior(self, pod):
        return self.behaviors.get(pod["metadata"]["uid"], pod["spec"]["containers"][0]["image"])

    def wake(self, uid):
        self.cluster.kubelets.wake(self, uid)

    async def begin(self):
        self.cluster.stages[self.namespace] = self
        if self.scenario.nodes is not None:
            await self.cluster.replace_nodes(self.scenario.nodes)
        await self.side.create(thing("Namespace", self.namespace))
        await self.side.until_found(self.side.path("ServiceAccount", self.namespace, "default"))

    async def take(self, steps):
        self.answers = []
        for step in steps:
            await step.action(self)

    async def end(self):
        """The namespace stays, because its deletion would delay scenarios that delete theirs."""
        del self.cluster.stages[self.namespace]
        paths = [self.side.path(kind, self.namespace) for kind in CLEARED.split() if self.of(kind)]
        for path in paths + self.leftovers:
            await self.side.ask("DELETE", path, {"gracePeriodSeconds": 0})
