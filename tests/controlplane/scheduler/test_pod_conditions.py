from typing import Any

from podling.controlplane.scheduler.pod_conditions import plan_patch
from podling.kube.objects.meta import Object
from tests.controlplane.bench import on_bench
from tests.controlplane.scheduler.objects import pod
from tests.twin import objects as a


def waiting(**condition: Any) -> Object:
    found = pod()
    if condition:
        found["status"]["conditions"] = [{"type": "PodScheduled", "status": "False", **condition}]
    return found


def condition(patch: Object | None) -> Object:
    assert patch is not None
    assert patch["metadata"] == {"uid": "uid-p"}
    (found,) = patch["status"]["conditions"]
    assert isinstance(found, dict)
    return found


def test_the_verdict_is_written_with_its_time() -> None:
    assert condition(plan_patch(waiting(), "Unschedulable", "no room", 10.0)) == {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": "no room",
        "lastTransitionTime": "1970-01-01T00:00:10Z",
    }


def test_another_message_is_no_transition() -> None:
    found = waiting(reason="Unschedulable", message="old", lastTransitionTime="T")
    assert condition(plan_patch(found, "Unschedulable", "new", 10.0))["lastTransitionTime"] == "T"


def test_what_is_written_already_is_not_written_again() -> None:
    found = waiting(reason="Unschedulable", message="same")
    assert plan_patch(found, "Unschedulable", "same", 10.0) is None


def test_the_verdict_names_the_generation_that_was_judged() -> None:
    pod = waiting()
    pod["metadata"]["generation"] = 2
    assert condition(plan_patch(pod, "Unschedulable", "no room", 10.0))["observedGeneration"] == 2


def test_a_new_generation_alone_is_not_written() -> None:
    pod = waiting(reason="Unschedulable", message="same")
    pod["metadata"]["generation"] = 2
    assert plan_patch(pod, "Unschedulable", "same", 10.0) is None


@on_bench("scheduler")
def test_a_verdict_is_retried_until_it_is_written_beside_the_other_conditions(bench) -> None:
    with bench.refusing("PATCH *", 500):
        bench.create(a.pod())
        bench.report("Pod/p", conditions=[{"type": "Other", "status": "True"}])
    bench.skip(10)
    assert bench.conditions("Pod") == {"Other": "True", "PodScheduled": "False Unschedulable"}
    bench.skip(300)
    assert bench.told == ["Warning FailedScheduling: no nodes available to schedule pods"]
    assert not bench.writes


@on_bench("scheduler")
def test_a_verdict_ends_with_its_pod_or_with_the_scheduler(bench) -> None:
    with bench.refusing("PATCH *", 404):
        bench.create(a.pod("gone"))
    assert bench.writes == ["PATCH pods/gone/status"]
    with bench.refusing("PATCH *", 500):
        bench.create(a.pod(metadata={"finalizers": a.HOLD}))
        bench.delete("Pod/p")
        bench.wait(20)
        assert not bench.writes
        bench.create(a.pod("q"))
        bench.stop()
    assert bench.timers == []
    bench.wait(20)
    assert not bench.writes
    bench.start()
