"""What is planned and reported for containers that were lost, interrupted or restarted together."""

from dataclasses import replace
from unittest.mock import ANY

import pytest

from podling.node import real_images
from podling.node.kubelet.planning import (
    admission,
    pod_spec,
    pod_status,
    recorded_ends,
    resize,
    resources,
    stop_record,
)
from podling.node.kubelet.planning.pod_plan import Kill, PodPlan, Start, plan
from podling.node.kubelet.planning.pod_view import Eviction, Halt, Health, Hold, Waiting
from podling.node.kubelet.pods.status_manager import patch_of
from tests.node.kubelet.builders import (
    NOW,
    UID,
    container_spec,
    created,
    exited,
    pod,
    running,
    runtime,
    sandbox,
    view,
)

LOST = {"exitCode": 137, "reason": "ContainerStatusUnknown", "message": ANY}
RAN = {"name": "app", "image": "old", "imageID": "i", "containerID": "r://app-2", "restartCount": 2}
RUNNING, ENDED = {"running": {}}, {"terminated": {"exitCode": 0}}
VANISHED = {"terminated": LOST | {"containerID": "r://app-2"}}
CREATING = {"waiting": {"reason": "ContainerCreating"}}
INITIALIZING = {"waiting": {"reason": "PodInitializing"}}
MAIN, APP = [container_spec("main")], [container_spec()]
RULE = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}


def status_of(seen, previous=None):
    return pod_status.compute(
        seen, plan(seen, NOW), previous or {}, host_ips=(), runtime_name="r", now=NOW
    )


def entry(seen, name="app"):
    return next(
        s for s in pod_spec.container_statuses({"status": status_of(seen)}) if s["name"] == name
    )


def condition(seen, kind):
    found = (c for c in status_of(seen)["conditions"] if c["type"] == kind)
    return next(((c["status"], c.get("reason")) for c in found), None)


@pytest.mark.parametrize(
    ("fields", "before", "state", "last", "phase"),
    [
        ({}, RUNNING, CREATING, VANISHED, "Running"),
        ({}, ENDED, CREATING, ENDED, "Running"),
        ({"restartPolicy": "OnFailure"}, RUNNING, CREATING, VANISHED, "Running"),
        ({"restartPolicy": "OnFailure"}, ENDED, ENDED, {}, "Succeeded"),
        ({"restartPolicy": "OnFailure", "containers": APP + MAIN}, ENDED, ENDED, {}, "Pending"),
        ({"restartPolicy": "Never"}, RUNNING, VANISHED, {}, "Failed"),
        ({"deleting": True}, RUNNING, VANISHED, {}, "Failed"),
        ({"containers": MAIN, "initContainers": APP}, ENDED, INITIALIZING, ENDED, "Pending"),
        ({"containers": MAIN, "ephemeralContainers": APP}, RUNNING, VANISHED, {}, "Pending"),
    ],
)
def test_a_container_that_the_runtime_has_lost(fields, before, state, last, phase) -> None:
    seen = view(pod(**fields, containerStatuses=[RAN | {"state": before}]))
    assert entry(seen) == RAN | {
        "state": state,
        "lastState": last,
        "started": False,
        "ready": False,
    }
    status = status_of(seen, {"podIPs": [{"ip": "10.1.0.2"}]})
    assert (status["phase"], "podIP" in status) == (phase, "deleting" in fields)


@pytest.mark.parametrize("make", [running, exited, created])
def test_the_last_state_comes_from_the_api_if_the_runtime_has_none(make) -> None:
    known = pod(containerStatuses=[RAN | {"state": RUNNING, "lastState": ENDED}])
    assert [entry(view(known, sandbox(), make("app", n)))["lastState"] for n in (0, 2, 3)] == [
        {},
        ENDED,
        VANISHED,
    ]


@pytest.mark.parametrize(
    "more",
    [
        {},
        {"message": "m", "startedAt": "2026-01-01T00:00:01Z", "finishedAt": "2026-01-01T00:00:02Z"},
    ],
)
@pytest.mark.parametrize("field", ["state", "lastState"])
def test_an_end_that_the_runtime_forgot_is_reported_as_before(field, more) -> None:
    end = {"terminated": {"exitCode": 3, "reason": "OOMKilled", "containerID": "r://app-2", **more}}
    known = pod(containerStatuses=[RAN | {field: end}])
    forgotten = runtime(exited("app", 2, 137, reason=LOST["reason"], message="lost"))
    assert (
        entry(view(known, sandbox(), *recorded_ends.restored(known, forgotten).containers))["state"]
        == end
    )


def test_a_pod_that_is_deleted_before_it_ran_ends_only_the_containers_that_were_due() -> None:
    seen = view(pod(deleting=True, initContainers=[container_spec(name) for name in "ab"]))
    assert entry(seen, "a") == {
        "name": "a",
        "image": "app:1",
        "imageID": "",
        "restartCount": 0,
        "started": False,
        "ready": False,
        "state": {"terminated": LOST},
        "lastState": {},
    }
    assert [entry(seen, name)["state"] for name in ("b", "app")] == [INITIALIZING] * 2
    assert entry(replace(seen, holds={"b": Hold(0, Waiting("A"))}), "b")["state"] == {
        "terminated": LOST
    }
    assert condition(seen, "Ready") == ("False", "ContainersNotReady")
    for ran in (exited("a", code=1), exited(code=1)):
        assert condition(view(seen.pod, ran), "Ready") == ("False", "PodFailed")


def test_a_status_shows_what_the_runtime_has_applied() -> None:
    wanted, user = pod(lifecycle={"stopSignal": "SIGINT"}), {"linux": {"uid": 0, "gid": 0}}
    found = entry(
        view(wanted, sandbox(), running(has_stop_signal=True, user=user, image="x/app:1"))
    )
    assert (found["stopSignal"], found["user"], found["image"]) == ("SIGINT", user, "app:1")
    assert not entry(view(wanted, sandbox(), running())).keys() & {"stopSignal", "user"}
    for kind in ("initContainers", "ephemeralContainers"):
        seen = view(pod(containers=MAIN, **{kind: APP}), sandbox(), running())
        assert (entry(seen)["started"], entry(seen)["ready"]) == (True, False)
        assert not entry(view(seen.pod, sandbox(), exited(code=1)))["ready"]


def test_a_job_that_was_interrupted_is_not_reported_as_complete() -> None:
    seen = view(
        pod(restartPolicy="OnFailure"), sandbox(), exited(), interrupted={"app-0"}, halt=Halt()
    )
    assert (status_of(seen)["phase"], entry(seen)["state"]) == ("Running", CREATING)
    assert entry(replace(seen, gone=True))["state"]["terminated"]["reason"] == "Completed"


@pytest.mark.parametrize(("grace", "given"), [(None, 30), (0, 1), (5, 5), (99, 30)])
def test_an_evicted_pod_fails_only_when_nothing_runs(grace, given) -> None:
    eviction = Eviction("Evicted", "why", grace, disruption=False)
    seen = view(pod(), sandbox(), running(), eviction=eviction)
    assert plan(seen, NOW).kill[0].grace == given
    assert condition(seen, "DisruptionTarget") is None
    views = (
        view(pod(), sandbox(), eviction=eviction),
        seen,
        view(pod(), exited(), eviction=eviction),
    )
    assert [(s["phase"], s.get("message")) for s in map(status_of, views)] == [
        ("Pending", None),
        ("Running", None),
        ("Failed", "why"),
    ]


@pytest.mark.parametrize("policy", ["OnFailure", "Never"])
def test_what_runs_outside_the_ready_sandbox_is_killed_once(policy) -> None:
    lost = pod(restartPolicy=policy), sandbox(ready=False), running()
    replaced = "Container app belongs to a sandbox that was replaced"
    for seen, kill in (
        (
            view(*lost),
            Kill("app-0", "app", 30, "Stopping container app", restart=policy != "Never"),
        ),
        (view(*lost, sandbox(1)), Kill("app-0", "app", 1, replaced)),
    ):
        assert plan(seen, NOW) == PodPlan(kill=[kill])
        assert plan(replace(seen, killing={"app-0"}), NOW) == PodPlan()


def test_restarting_all_kills_at_once_spares_debuggers_and_backs_off() -> None:
    first = container_spec(restartPolicy="Never", restartPolicyRules=[RULE])
    both = pod(
        containers=[first, *MAIN],
        ephemeralContainers=[container_spec("debug")],
        restartPolicy="Never",
    )
    base = both, sandbox(), exited(code=42), running("debug")
    seen = view(*base, running("main"))
    waiting = dict.fromkeys(("app", "main"), Waiting("RestartingAllContainers", ANY))
    assert plan(seen, NOW) == PodPlan(
        kill=[Kill("main-0", "main", 0, "Stopping container main")], waiting=waiting
    )
    assert plan(replace(seen, killing={"main-0"}), NOW) == PodPlan(waiting=waiting)
    assert condition(seen, "AllContainersRestarting") == ("True", "RestartAllContainersStarted")
    assert condition(replace(seen, gone=True), "AllContainersRestarting") is None
    seen = view(*base, exited("main", code=137))
    assert condition(seen, "AllContainersRestarting") == ("False", None)
    assert plan(seen, NOW).start == [Start(name, 1, restart=True) for name in ("app", "main")]
    seen.history.restarted("app", NOW - 60)
    assert (plan(seen, NOW).start, plan(seen, NOW).wake_after) == ([], 5)
    again = [running(name, 1, created_at=NOW) for name in ("app", "main")]
    assert plan(view(*base, *again), NOW) == PodPlan()
    assert view(*base, exited("app", 1, 42, finished_at=NOW)).restart_trigger.id == "app-1"


@pytest.mark.parametrize(
    ("main", "restarts"),
    [
        ([], True),
        ([running()], True),
        ([exited(finished_at=NOW - 6)], False),
        ([exited(finished_at=NOW - 4)], True),
        ([exited(finished_at=NOW - 6, code=1)], True),
        ([exited(finished_at=NOW - 61)], True),
    ],
)
def test_a_sidecar_restarts_all_unless_it_ends_because_the_job_is_complete(main, restarts) -> None:
    side = container_spec("side", restartPolicy="Always", restartPolicyRules=[RULE])
    seen = view(
        pod(initContainers=[side], restartPolicy="OnFailure"),
        sandbox(),
        exited("side", code=42),
        *main,
    )
    assert bool(seen.restart_trigger) == restarts


def test_a_container_that_was_stopped_for_a_resize_restarts_without_delay() -> None:
    seen = view(
        pod(restartPolicy="OnFailure"),
        sandbox(),
        exited(),
        resize=resize.ResizeState(restarted={"app-0"}),
    )
    seen.history.restarted("app", NOW - 6)
    assert (plan(seen, NOW).start, entry(seen)["state"]) == (
        [Start("app", 1, restart=True)],
        CREATING,
    )


def test_the_allocation_is_read_from_the_status_and_cannot_exceed_the_node() -> None:
    shown = {
        "resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "9"}},
        "allocatedResources": {"cpu": "2"},
    }
    wanted = pod(requests={"cpu": "5"}, initContainers=MAIN, containerStatuses=[RAN | shown])
    assert resize.recorded(wanted) == {
        "main": {},
        "app": {"requests": {"cpu": "2"}, "limits": {"cpu": "9"}},
    }
    reserved = admission.Reservations()
    reserved.add(
        resize.with_allocation(
            wanted, resize.recorded(wanted) | {"main": {"requests": {"memory": "1"}}}
        )
    )
    assert reserved.total == {"pods": 1, "cpu": 2000, "memory": 1}
    text = "Node didn't have enough capacity: cpu, requested: 5000, capacity: 4000"
    assert admission.check_resize(
        wanted, {"status": {"allocatable": {"cpu": "4"}}}, reserved
    ) == admission.Rejection("Infeasible", text)


def test_only_the_steps_of_an_untroubled_start_may_be_reported_late() -> None:
    new, begun, ready, ended = (
        status_of(view(pod(), *parts))
        for parts in ([], [sandbox()], [sandbox(), running()], [sandbox(), exited()])
    )
    steps = ({}, new), (new, begun), (begun, ready), (ready, ready), (ready, ended)
    assert [pod_status.is_urgent(*step, PodPlan()) for step in steps] == [
        False,
        False,
        True,
        False,
        True,
    ]
    assert pod_status.is_urgent(new, new, PodPlan(waiting={"app": Waiting("A")}))


@pytest.mark.parametrize("ips", [(), ("10.1.0.2",)])
def test_the_stop_record_has_all_that_a_hook_needs(ips) -> None:
    spec = {
        "name": "app",
        "lifecycle": {"preStop": {"httpGet": {"port": "p"}}},
        "ports": [{"name": "p", "containerPort": 1}],
    }
    plain = {"name": "plain"}
    parts = [
        running(each["name"], stop_record=stop_record.of(pod(), each), grace_period=7)
        for each in (spec, plain)
    ]
    assert stop_record.pod_of(runtime(replace(sandbox(), ips=ips), *parts)) == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"namespace": "default", "name": "web", "uid": UID},
        "spec": {
            "initContainers": [],
            "containers": [spec, plain],
            "hostNetwork": not ips,
            "terminationGracePeriodSeconds": 7,
        },
    }


def test_only_a_running_container_is_resized() -> None:
    old = resources.of_container(pod(), {})
    states = [], [exited(resources=old)], [running()], [running(resources=old)]
    found = [any(resize.outdated(pod(requests={"cpu": "1"}), runtime(*each))) for each in states]
    assert found == [False, False, False, True]


def test_a_restart_that_never_started_is_still_a_restart() -> None:
    seen = view(pod(), sandbox(), exited(), created("app", 1))
    assert plan(seen, NOW).start == [Start("app", 1, replaces="app-1", restart=True)]


def test_a_change_of_several_images_counts_from_the_last_end() -> None:
    ends = [exited(name, spec_hash="old", finished_at=at) for name, at in (("app", 1), ("main", 2))]
    assert view(pod(containers=APP + MAIN), *ends, to_restart={"app-0", "main-0"}).replaced_at == 2


def test_a_rejection_removes_the_kubelet_s_earlier_conditions() -> None:
    first = status_of(view(pod()))
    first["conditions"].append({"type": "Other"})
    rejected = status_of(view(pod(), rejection=admission.Rejection("A", "b")), first)
    assert patch_of({"status": first}, rejected)["conditions"] == [{"type": "Other"}]


def test_a_sparse_status_in_the_api_counts_as_a_first_run() -> None:
    recorded = {"name": "app", "containerID": "r://app-2"}
    known = pod(containerStatuses=[recorded])
    assert entry(view(known)).items() >= {"image": "", "imageID": "", "restartCount": 0}.items()
    assert plan(view(known, sandbox()), NOW).start == [Start("app", 1, restart=True)]
    assert entry(view(known, sandbox(), running(attempt=1)))["lastState"] == VANISHED
    for statuses in ([], [RAN]):
        assert (
            entry(view(pod(containerStatuses=statuses), sandbox(), running(attempt=2)))["lastState"]
            == {}
        )


def test_a_lost_or_interrupted_container_has_ended_once_its_pod_is_over() -> None:
    known = [RAN | {"state": RUNNING}]
    assert entry(view(pod(deleting=True, containerStatuses=known), sandbox()))["state"] == VANISHED
    job = pod(containers=MAIN, initContainers=APP, restartPolicy="Never", containerStatuses=known)
    assert entry(view(job, exited("main")))["state"] == VANISHED
    assert "terminated" in entry(view(job, exited("main"), exited(), to_restart={"app-0"}))["state"]
    assert entry(view(pod(deleting=True)))["state"] == {"terminated": LOST}


def test_only_a_running_container_that_has_passed_its_probes_is_started_or_ready() -> None:
    for part, health in ((exited(), Health()), (running(), Health(False, False))):
        found = entry(view(pod(), sandbox(), part, health={"app-0": health}))
        assert (found["started"], found["ready"]) == (False, False)


def test_a_status_has_the_runtime_s_name_of_a_program_and_knows_a_relative_mount() -> None:
    program = running(
        image="x:1", image_ref=real_images.program_id("x:1"), recursive_read_only=("/v",)
    )
    found = entry(
        view(
            pod(volumeMounts=[{"name": "v", "mountPath": "v", "readOnly": True}]),
            sandbox(),
            program,
        )
    )
    assert (found["image"], found["volumeMounts"][0]["recursiveReadOnly"]) == ("x:1", "Enabled")
    assert "stopSignal" not in entry(view(pod(), sandbox(), running(has_stop_signal=True)))


def test_only_a_running_container_with_resources_shows_the_runtime_s() -> None:
    old = resources.LinuxResources(3, 0, 0)
    spec = container_spec(resources={"requests": {"cpu": "1"}})
    shown = [
        resize.container_status(pod(), spec, each)["resources"]["requests"]["cpu"]
        for each in (running(resources=old), exited(resources=old), running())
    ]
    assert shown == ["3m", "1", "1"]
    assert resize.container_status(pod(), {}, running(resources=old)) == {"resources": {}}
    both = runtime(running("main", resources=old), running(resources=old))
    assert [each.name for _, each in resize.outdated(pod(containers=[*MAIN, spec]), both)] == [
        "app"
    ]
    assert not resize.needs_restart(pod(), {"resizePolicy": [{}]}, running())


def test_an_applied_amount_is_shown_as_written_and_a_memory_request_can_need_a_restart() -> None:
    amounts = {"requests": {"cpu": "1m", "memory": "2Mi"}, "limits": {"cpu": "1m", "memory": "1G"}}
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    spec = container_spec(resources=amounts, resizePolicy=policy)
    current = running(resources=replace(resources.of_container(pod(), spec), memory_request=1))
    assert resize.container_status(pod(), spec, current)["resources"] == amounts
    assert list(resize.outdated(pod(container=spec), runtime(current))) == [(spec, current)]


def test_a_container_waits_for_the_reason_of_its_own_failed_start_or_of_its_sandbox_s() -> None:
    for name, parts in (("", []), ("app", [sandbox(), created()])):
        seen = view(pod(), *parts, holds={name: Hold(NOW + 1, Waiting("A"))})
        assert entry(seen)["state"] == {"waiting": {"reason": "A"}}
