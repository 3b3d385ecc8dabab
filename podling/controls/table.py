"""The table of the paths below `/podling/v1/`, and the control that serves each."""

from functools import partial

from podling.aiokit.concurrency.on_demand import Lazy
from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.rest.controls import Control
from podling.controls.activity.usage import Usage
from podling.controls.faults.gate import FaultGate
from podling.controls.surroundings import Surroundings
from podling.kube.objects import errors, project_code

SEVERAL_MACHINES = (
    "the clock can be advanced only in an in-memory cluster or on one machine, and this cluster is "
    "made for several machines"
)


class ControlTable:
    """The component that attaches the controls to an API server, when it is created.

    The code behind a path is imported by the first request for it. Where the cluster cannot have a
    control, the method that would load it raises an ApiError that says why.
    """

    name = "controls"

    def __init__(self, core: ApiCore, surroundings: Surroundings) -> None:
        self._core = core
        self._around = surroundings
        self._tasks = TaskSet(self.name, surroundings.on_death)
        # Roles are suggested for what a client has done before, so this records from the start.
        self._usage = Usage(surroundings.clock)
        core.hooks.permissions.attach(self._usage.note)
        paths = {
            "clock": self._clock,
            "faults": FaultGate(core, core.hooks, surroundings, self._tasks).control,
            "forks": surroundings.forks,
            "pods": surroundings.pods,
            project_code.CONTROL: surroundings.projects,
            "quiet": self._quiet,
            "raft": surroundings.raft,
            "rbac": self._rbac,
            "refusals": None if surroundings.replica else self._refusals,
            "sent-secrets": None if surroundings.replica else self._sent_secrets,
            "snapshots": self._snapshots,
            "writers": self._writers,
            "writes": self._writes,
        }
        core.hooks.paths.attach({name: Lazy(load) for name, load in paths.items() if load})

    async def start(self) -> None:
        """Nothing runs until a control is used."""

    async def stop(self) -> None:
        await self._tasks.close()

    def _clock(self) -> Control:
        from podling.controls.clock.control import ClockControl

        replica = self._around.replica
        if replica is None:
            return ClockControl(self._core).handle
        if replica.cluster.machine is not None:
            raise errors.BadRequest(SEVERAL_MACHINES)
        from podling.controls.clock.sockets import OtherProcesses

        others = OtherProcesses(replica.layout, replica.cluster, replica.name)
        return ClockControl(self._core, others).handle

    def _quiet(self) -> Control:
        from podling.controls.activity import quiet

        return partial(quiet.handle, self._core, self._around)

    def _rbac(self) -> Control:
        from podling.controls.activity.suggestions import Suggestions

        return Suggestions(self._usage, self._core.access.authorizer, self._around).handle

    def _refusals(self) -> Control:
        from podling.controls.activity.refusals import Refusals

        return Refusals(self._core.hooks.responses).handle

    def _sent_secrets(self) -> Control:
        from podling.controls.sent_secrets import SentSecrets

        return SentSecrets(self._core.hooks.secrets).handle

    def _snapshots(self) -> Control:
        if replica := self._around.replica:
            from podling.controls.snapshots import stored

            return stored.control(replica.layout, replica.cluster, self._core)
        from podling.controls.snapshots.control import Snapshots

        return Snapshots(self._core.storage, {}, ids.random_uuid, self._core.lists.refresh).handle

    def _writers(self) -> Control:
        from podling.controls.traces import writers

        return writers.Trace(self._core, self._core.hooks.writes).handle

    def _writes(self) -> Control:
        from podling.controls.traces import writes

        return writes.Trace(self._core).handle
