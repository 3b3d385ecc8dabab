"""Runs the probes of one pod's containers when they are due, and keeps their results.

No container is ready until its status is reread shortly after its start and still shows it running,
so that a program which exits immediately never counts as ready. (The upstream kubelet polls its
runtime once a second, which has the same effect.)
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import cache, partial

from podling.aiokit.concurrency.activity import Activity
from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube.objects import meta
from podling.kube.objects.first_request import FirstRequest
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers import expansion
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.pod_view import Health
from podling.node.kubelet.planning.runtime_status import Container
from podling.node.kubelet.probes.first_answer import FirstAnswer, Times
from podling.node.kubelet.probes.probe_state import ProbeKind, ProbeState, ProbeTimes
from podling.node.kubelet.probes.prober import Answer, Prober, Target

#: Called with (container name, which probe, its result) for every failure and warning.
OnFailure = Callable[[str, ProbeKind, Answer], None]

#: The same for every result.
OnResult = Callable[[str, ProbeKind, Answer], None]

#: Given a container's name and what would fail on Kubernetes, returns whether to allow that.
Tolerates = Callable[[str, str], bool]

#: Reads the state of a sandbox from the runtime, by its id; raises RuntimeCallError.
Refresh = Callable[[str], Awaitable[None]]


class PodProbes:
    """Probes the running containers of one pod, and calls `changed` when a result changes."""

    def __init__(
        self,
        prober: Prober,
        refresh: Refresh,
        changed: Callable[[], None],
        failed: OnFailure,
        tolerates: Tolerates,
        owner: str,
        *,
        settle_time: float,
        activity: Activity | None = None,
    ) -> None:
        """`settle_time` is the seconds from a container's start until it can first be ready."""
        self._prober = prober
        self._refresh = refresh
        self._changed = changed
        self._failed = failed
        self._tolerates = cache(tolerates)  # One Event is enough.
        self._owner = owner
        self.on_result: OnResult = lambda *_: None
        self._settle_time = settle_time
        self._activity = activity or Activity()
        self._containers: dict[str, _ContainerProbes] = {}

    @property
    def health(self) -> Mapping[str, Health]:
        """The probe results, by container ID, of the containers that were last passed to
        `follow`.
        """
        return {key: probes.health for key, probes in self._containers.items()}

    @property
    def settling(self) -> bool:
        """Whether a container has started less than `settle_time` ago."""
        return not all(probes.settled for probes in self._containers.values())

    def follow(self, pod: Object, running: Iterable[Container], address: str) -> None:
        """Probe exactly these containers, at the pod IP `address`.

        After a kubelet restart, a container that the API shows as started or ready stays so until
        its probes say otherwise.
        """
        wanted = {container.id: container for container in running}
        for gone in self._containers.keys() - wanted.keys():
            self._containers.pop(gone).close()
        for container_id in wanted.keys() - self._containers.keys():
            container = wanted[container_id]
            spec = pod_spec.container(pod, container.name)
            if spec is not None:
                self._containers[container_id] = self._begin(pod, spec, container, address)

    def stop_liveness(self) -> None:
        """Stop the liveness probes of a terminating pod; readiness probes continue."""
        for probes in self._containers.values():
            probes.stop_liveness()

    async def close(self) -> None:
        for probes in self._containers.values():
            await probes.tasks.close()
        self._containers.clear()

    def _begin(
        self, pod: Object, spec: Object, container: Container, address: str
    ) -> _ContainerProbes:
        target = Target(container.id, spec, address, meta.uid(pod))
        probes = _ContainerProbes(
            target,
            self._prober,
            self._changed,
            self._failed,
            self._tolerates,
            self._owner,
            self.on_result,
        )
        recorded = _recorded(pod, container.id)
        probes.begin(recorded, FirstRequest.of(pod))
        if self._settle_time and not recorded.get("ready"):
            refresh = partial(self._refresh, container.sandbox_id)
            # As work, so that a short command ends before an advance takes its next step.
            self._activity.track(probes.settle(refresh, self._settle_time))
        return probes


class _ContainerProbes:
    """The startup, liveness and readiness probes of one container."""

    def __init__(
        self,
        target: Target,
        prober: Prober,
        changed: Callable[[], None],
        failed: OnFailure,
        tolerates: Tolerates,
        owner: str,
        probed: OnResult,
    ) -> None:
        self._probed = probed
        self._target = target
        self._prober = prober
        self._changed = changed
        self._failed = failed
        self._tolerates = tolerates
        self.tasks = TaskSet(f"{owner}/probes")
        self._settling: asyncio.Task[None] | None = None
        self._first: FirstAnswer | None = None
        """The first request, until it has been answered."""
        self._states: dict[ProbeKind, ProbeState] = {}
        self._running: dict[ProbeKind, asyncio.Task[None]] = {}

    @property
    def settled(self) -> bool:
        return self._settling is None or self._settling.done()

    @property
    def health(self) -> Health:
        if dictated := self._prober.dictated(self._target.container_id, self._changed):
            return dictated
        startup = self._states.get(ProbeKind.STARTUP)
        readiness = self._states.get(ProbeKind.READINESS)
        started = startup is None or startup.succeeding
        condemned = [kind.value for kind, state in self._states.items() if state.condemned]
        return Health(
            started=started,
            ready=self.settled and started and (readiness is None or readiness.succeeding),
            failed=condemned[0] if condemned else "",
        )

    def begin(self, recorded: Object, request: FirstRequest | None) -> None:
        now = asyncio.get_running_loop().time()
        for kind in ProbeKind:
            probe = self._target.spec.get(f"{kind.value}Probe")
            if probe:
                self._states[kind] = ProbeState(kind, ProbeTimes.of(probe), now)
                if request is not None and kind is ProbeKind.READINESS and "tcpSocket" in probe:
                    self._first = FirstAnswer(request, self._report_first, Times())
        startup = self._states.get(ProbeKind.STARTUP)
        if startup is not None and recorded.get("started"):
            startup.succeeding = True
        if ProbeKind.READINESS in self._states and recorded.get("ready"):
            self._states[ProbeKind.READINESS].succeeding = True
            self._first = None
        if startup is not None and not startup.succeeding:
            self._start_probe_loop(ProbeKind.STARTUP)
        else:
            self._after_startup()

    def settle(self, refresh: Callable[[], Awaitable[None]], after: float) -> asyncio.Task[None]:
        """Stay unready until the runtime's status is read, `after` seconds from now."""
        self._settling = self.tasks.keep(
            partial(self._refresh_status, refresh, after), name="settle"
        )
        self._settling.add_done_callback(lambda _: self._changed())
        return self._settling

    def close(self) -> None:
        for task in self._running.values():
            task.cancel()
        if self._settling is not None:
            self._settling.cancel()

    def stop_liveness(self) -> None:
        for kind in (ProbeKind.STARTUP, ProbeKind.LIVENESS):
            task = self._running.get(kind)
            if task is not None:
                task.cancel()

    async def _refresh_status(self, refresh: Callable[[], Awaitable[None]], after: float) -> None:
        """Wait, then reread the container's status, retrying until the runtime responds."""
        while True:
            await asyncio.sleep(after)
            try:
                await refresh()
            except RuntimeCallError:
                continue  # A runtime that does not answer says of nothing that it runs.
            return

    def _after_startup(self) -> None:
        now = asyncio.get_running_loop().time()
        for kind in (ProbeKind.LIVENESS, ProbeKind.READINESS):
            if kind in self._states:
                state = self._states[kind]
                state.postpone(now + state.times.period if kind is ProbeKind.LIVENESS else now)
                self._start_probe_loop(kind)

    def _start_probe_loop(self, kind: ProbeKind) -> None:
        self._running[kind] = self.tasks.keep(
            partial(self._probe_loop, self._states[kind]), name=kind.value
        )

    def _report_first(self, failure: str) -> None:
        self._failed(self._target.spec["name"], ProbeKind.READINESS, Answer(False, failure))

    async def _probe_loop(self, state: ProbeState) -> None:
        loop = asyncio.get_running_loop()
        probe = _expanded(self._target.spec[f"{state.kind.value}Probe"], self._target.spec)
        name = self._target.spec["name"]
        is_reported = False
        while not state.over:
            await asyncio.sleep(max(0.0, state.next_at - loop.time()))
            answer = await self._prober.ask(probe, self._target, state.times.timeout)
            if state.kind is ProbeKind.READINESS or "exec" not in probe:  # Never kill on a guess.
                answer = await self._prober.if_own(answer, probe, self._target)
            if answer.unportable and not self._tolerates(name, answer.unportable):
                answer = Answer(False, answer.unportable, errored=True)
            is_notable = answer.warning or not (answer.success or state.is_early)
            is_retried = answer.refused and state.retries_refusal(loop.time())
            if is_notable and not (is_retried and is_reported):
                is_reported = True
                self._failed(name, state.kind, answer)
            if is_retried:
                continue
            if answer.success and state.kind is ProbeKind.READINESS and self._first:
                answer = await self._prober.ask_first(self._first, probe, self._target)
                if answer.success:
                    self._first = None
                else:
                    self._report_first(answer.output)
            if answer.success or not state.is_early:  # Upstream would not have probed yet.
                self._probed(name, state.kind, answer)
            if answer.errored:
                state.postpone(loop.time() + state.times.period)
            elif state.result(answer.success, loop.time()):
                self._changed()
        if state.kind is ProbeKind.STARTUP and state.succeeding:
            self._after_startup()


def _expanded(probe: Object, spec: Object) -> Object:
    """Expand `$(VAR)` in an exec probe's command, where one with `valueFrom` is empty."""
    if "exec" not in probe:
        return probe
    values = {each["name"]: each.get("value", "") for each in spec.get("env") or ()}
    return {
        "exec": {"command": [expansion.expand(word, values) for word in probe["exec"]["command"]]}
    }


def _recorded(pod: Object, container_id: str) -> Object:
    """Return the pod's reported status of the container with this ID, or an empty one."""
    for entry in pod_spec.container_statuses(pod):
        if str(entry.get("containerID", "")).endswith(f"://{container_id}"):
            return entry
    return {}
