"""When the probes of a pod run, and what becomes of their answers."""

import asyncio
import contextlib
from dataclasses import replace

import pytest

from podling.node.kubelet.planning.pod_view import Health
from podling.node.kubelet.probes.pod_probes import PodProbes
from podling.node.kubelet.probes.prober import Answer, Prober
from tests.node.kubelet.builders import pod, running
from tests.node.kubelet.virtual_node import now
from tests.virtual_time import in_virtual_time

YES = Answer(True, "yes")
NO = Answer(False, "no")
TCP = {"tcpSocket": {"port": 1}}
EXEC = {"exec": {"command": ["a"]}}


class Program(Prober):
    """Gives `answer` to each probe without making it, and keeps the times of all that happens."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(None)
        self.answer = answer
        self.is_own = True
        self.is_lenient = True
        self.verdict = None
        self.asked = []
        self.failures = []
        self.changes = []
        self.refreshes = []
        self.faults = []

    def dictated(self, container_id, changed):
        return self.verdict

    async def ask(self, question, target, timeout):
        self.asked.append(round(now(), 2))
        return self.answer

    async def if_own(self, answer, probe, target):
        return answer if self.is_own else NO

    async def refresh(self, sandbox_id):
        self.refreshes.append((now(), sandbox_id))

    def tolerates(self, *fault):
        self.faults.append(fault)
        return self.is_lenient


@contextlib.asynccontextmanager
async def probing(answer: Answer, settle_time: float = 0, **fields):
    app = Program(answer)
    probes = PodProbes(
        app,
        app.refresh,
        lambda: app.changes.append(round(now())),
        lambda name, kind, said: app.failures.append((round(now()), said)),
        app.tolerates,
        "pod",
        settle_time=settle_time,
    )
    for _ in range(2):
        probes.follow(pod(**fields), [running(), running("unknown")], "")
    yield app, probes
    assert app.asked
    await probes.close()
    assert (probes.health, asyncio.all_tasks()) == ({}, {asyncio.current_task()})


@pytest.mark.parametrize(
    ("kind", "asked", "reported", "health"),
    [
        ("readiness", [0, 1, 11, 21, 31, 41], [1, 11, 21, 31, 41], Health(ready=False)),
        ("liveness", [10, 20, 30], [10, 20, 30], Health(failed="liveness")),
        ("startup", [0, 10, 20, 30], [10, 20, 30], Health(False, False, "startup")),
    ],
)
@in_virtual_time
async def test_failures_are_reported_unless_they_come_right_after_the_start(
    kind, asked, reported, health
):
    others = {"readinessProbe": TCP} if kind == "startup" else {}
    async with probing(NO, **{f"{kind}Probe": TCP}, **others) as (app, probes):
        await asyncio.sleep(45)
        assert (app.asked, app.failures) == (asked, [(at, NO) for at in reported])
        assert (probes.health, app.changes) == ({"app-0": health}, [30] if health.failed else [])
        assert not app.refreshes + app.faults


@in_virtual_time
async def test_a_new_server_s_refusals_are_reported_once_and_it_is_ready_when_it_listens():
    refused = replace(NO, refused=True)
    async with probing(refused, readinessProbe=TCP) as (app, _):
        await asyncio.sleep(3)
        app.answer = YES
        await asyncio.sleep(1)
        app.answer = refused
        await asyncio.sleep(31)
        assert (app.asked[:3], app.changes) == ([0, 0.05, 0.1], [3, 33])
        assert [at for at, _ in app.failures] == [1, 13, 23, 33]


@pytest.mark.parametrize(
    ("field", "probe", "health"),
    [
        ("readinessProbe", EXEC, Health(ready=False)),
        ("livenessProbe", TCP, Health(failed="liveness")),
        ("livenessProbe", EXEC, Health()),
    ],
)
@in_virtual_time
async def test_a_stranger_s_answer_fails_a_probe_but_a_guess_kills_nothing(field, probe, health):
    async with probing(YES, **{field: probe}) as (app, probes):
        app.is_own = False
        await asyncio.sleep(35)
        assert probes.health == {"app-0": health}


@pytest.mark.parametrize("is_lenient", [True, False])
@in_virtual_time
async def test_an_unportable_success_counts_only_where_it_is_tolerated(is_lenient):
    async with probing(replace(YES, unportable="odd"), startupProbe=TCP, livenessProbe=TCP) as (
        app,
        probes,
    ):
        app.is_lenient = is_lenient
        await asyncio.sleep(35)
        assert (probes.health, app.faults) == (
            {"app-0": Health(is_lenient, is_lenient)},
            [("app", "odd")],
        )
        errors = [(at, Answer(False, "odd", errored=True)) for at in (10, 20, 30)]
        assert app.failures == ([] if is_lenient else errors)


@pytest.mark.parametrize(
    ("container", "started", "ready", "health"),
    [
        ("app-0", True, True, Health()),
        ("app-0", True, False, Health(ready=False)),
        ("app-0", False, False, Health(False, False)),
        ("old-app-0", True, True, Health(False, False)),
    ],
)
@in_virtual_time
async def test_only_the_same_container_keeps_its_reported_verdicts(
    container, started, ready, health
):
    statuses = [{}, {"containerID": f"r://{container}", "started": started, "ready": ready}]
    async with probing(NO, 2, startupProbe=TCP, readinessProbe=TCP, containerStatuses=statuses) as (
        app,
        probes,
    ):
        assert probes.settling != health.ready
        await asyncio.sleep(3)
        assert (probes.health, probes.settling) == ({"app-0": health}, False)
        assert app.refreshes == ([] if health.ready else [(2, "sandbox-0")])


@in_virtual_time
async def test_a_pod_settles_until_its_last_container_has_and_an_ended_one_is_left_alone():
    async with probing(YES, 2, readinessProbe=TCP, livenessProbe=TCP) as (app, probes):
        await asyncio.sleep(3)
        probes.follow(pod(), [running(), running(attempt=1)], "")
        await asyncio.sleep(1)
        assert probes.settling
        assert probes.health == {"app-0": Health(), "app-1": Health(ready=False)}
        probes.follow(pod(), [], "")
        await asyncio.sleep(30)
        assert (app.asked, len(app.refreshes), probes.health) == ([0], 1, {})


@in_virtual_time
async def test_a_terminating_pod_s_startup_probe_stops_and_a_simulation_dictates_health():
    async with probing(NO, startupProbe=TCP) as (app, probes):
        await asyncio.sleep(1)
        probes.stop_liveness()
        await asyncio.sleep(40)
        app.verdict = Health()
        assert (app.asked, probes.health) == ([0], {"app-0": Health()})
