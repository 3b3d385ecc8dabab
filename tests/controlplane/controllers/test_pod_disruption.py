"""The requests with which the cluster ends a pod, and the end of a disruption that never came."""

from functools import partial

import pytest

from podling.controlplane.controllers import pod_disruption
from podling.kube.client.client import STRATEGIC_MERGE_PATCH
from podling.kube.objects import meta
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.objects import pod
from tests.twin import objects as a

HELD = {"finalizers": a.HOLD}
ABRUPT = {"terminationGracePeriodSeconds": 0}
STATEFUL = {"labels": {"statefulset.kubernetes.io/pod-name": "p"}}
TARGET = {"type": "DisruptionTarget", "status": "True", "reason": "Why", "message": "because"}
gently, by_force = (partial(pod_disruption.disrupt, force=force) for force in (False, True))
ENDINGS = [
    (gently, pod(metadata=HELD), ["marked", None]),
    (gently, pod(deleting=True), ["marked", None]),
    (gently, pod(**ABRUPT), ["marked", None]),
    (gently, pod(**STATEFUL), ["marked", None]),
    (gently, pod(**ABRUPT, **STATEFUL), ["marked", 1]),
    (gently, pod(**ABRUPT, volumes=a.uses()), ["marked", 1]),
    (by_force, pod(**ABRUPT, **STATEFUL), ["marked", 0]),
    (by_force, pod(deleting=True, metadata=HELD), [0, "failed"]),
    (by_force, pod(phase="Succeeded", metadata=HELD), ["marked", 0]),
    (pod_disruption.fail_and_remove, pod(), ["both", 0]),
    (pod_disruption.fail_and_remove, pod(phase="Succeeded"), [0]),
]
"""Each request is a patch of the status, or a deletion with that grace period."""


@pytest.mark.parametrize("code", [404, 409])
@on_bench("")
def test_each_request_names_the_very_pod_and_may_find_it_gone(bench, code):
    for end, victim, expected in ENDINGS:
        with bench.refusing("*", code):
            bench.step(end(bench.context, a.meta(victim, generation=3), "Why", "because"))
        since = {"lastTransitionTime": format_time(bench.clock()), "observedGeneration": 3}
        marked = {"conditions": [TARGET | since]}
        failed = {"phase": "Failed", "observedGeneration": 3}
        same = {"uid": meta.uid(victim)}
        statuses = {"marked": marked, "failed": failed, "both": marked | failed}
        writes = [each for each in bench.link.requests if not each[0].startswith("GET")]
        for each, (line, request), body in zip(expected, writes, bench.sent("[PD]*"), strict=True):
            if each in statuses:
                assert line == "PATCH pods/p/status"
                seen = (
                    {} if each == "marked" else {"resourceVersion": meta.resource_version(victim)}
                )
                assert body == {"metadata": same | seen, "status": statuses[each]}
                assert STRATEGIC_MERGE_PATCH in request.headers.values()
            else:
                assert line == "DELETE pods/p"
                assert (body["preconditions"], body.get("gracePeriodSeconds")) == (same, each)


@pytest.mark.parametrize("end", [by_force, pod_disruption.fail_and_remove])
@pytest.mark.parametrize(("meanwhile", "final"), [("Succeeded",) * 2, ("Running", "Failed")])
@on_bench("")
def test_a_pod_that_has_just_succeeded_is_not_marked_as_failed(bench, end, meanwhile, final):
    bench.create(a.meta(a.pod("p"), **HELD))
    seen = bench.get("Pod/p")
    bench.report("Pod/p", phase=meanwhile)
    bench.step(end(bench.context, seen, "Why", "because"))
    assert bench.status("Pod/p")["phase"] == final
    assert meta.is_deleting(bench.get("Pod/p"))


@on_bench("disruption")
def test_only_a_pod_that_still_awaits_its_deletion_loses_the_condition(bench):
    def marked(age):
        return [TARGET | {"lastTransitionTime": format_time(bench.clock() + 1 - age)}]

    bench.create(a.pod("p"))
    bench.report("Pod/p", conditions=[{"type": "Ready", "status": "True"}, TARGET])
    cleared = {"type": "DisruptionTarget", "status": "False"}
    cleared["lastTransitionTime"] = format_time(bench.clock())
    [written] = bench.sent("PUT pods/p/status")
    assert [{k: v for k, v in each.items() if v} for each in written["status"]["conditions"]] == [
        {"type": "Ready", "status": "True"},
        cleared,
    ]
    assert not bench.timers
    bench.report("Pod/p", conditions=marked(119))
    assert (bench.writes, bench.timers) == ([], [(1, "EXACT")])
    bench.wait(1)
    bench.report("Pod/p", conditions=marked(117))
    bench.report("Pod/p", phase="Failed")
    bench.wait(5)
    assert bench.conditions("Pod/p") == {"DisruptionTarget": "True Why"}
