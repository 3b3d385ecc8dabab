"""What the headline knows of an outage before the diagnosis does."""

import pytest

from podling.cluster.state.cluster_file import HOLLOW_LABEL
from podling.diagnosis.pod_summary import CRASH_SECONDS
from podling.launcher.checks import questions
from podling.tools.ui.views.cluster import vitals
from podling.tools.ui.views.cluster.vitals import Vitals
from tests.podling.diagnosis.cluster_picture import ago
from tests.ui.made_facts import CRASHES, ROLLED_OUT, RUNS, facts, node, owner, pod


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_a_workload_without_a_ready_pod_is_starting_unless_something_has_failed(kind):
    web = owner(kind)
    assert vitals.of(facts(web, pod(web, ready=True))) == Vitals()
    assert vitals.of(facts(web, pod(web))) == Vitals(starting=1)
    assert vitals.of(facts(web, pod(web, on=""))) == Vitals(starting=1)
    assert vitals.of(facts(web, pod(web, CRASHES))) == Vitals(down=1, failing_pods=("shop/web",))
    assert vitals.of(facts(web, pod(web, since=2))) == Vitals(down=1)
    assert vitals.of(facts(owner(kind, 0))) == Vitals()


def test_a_deployment_that_has_served_is_down_until_it_is_deleted():
    web = owner("Deployment", conditions=[ROLLED_OUT])
    assert vitals.of(facts(web)) == Vitals(down=1)
    web["metadata"]["deletionTimestamp"] = ago(1)
    assert vitals.of(facts(web)) == Vitals()


@pytest.mark.parametrize(
    ("code", "seconds", "failing"), [(1, 6, 1), (0, 6, 0), (1, CRASH_SECONDS + 1, 0)]
)
def test_a_pod_is_still_failing_while_it_runs_between_two_crashes(code, seconds, failing):
    web, ended = owner("DaemonSet"), {"exitCode": code, "finishedAt": ago(seconds)}
    restarted = pod(web, RUNS | {"lastState": {"terminated": ended}}, ready=True)
    assert vitals.of(facts(web, restarted)) == Vitals(failing_pods=("shop/web",) * failing)


def test_the_failed_pod_of_a_job_is_left_to_the_diagnosis():
    job = owner("Job")
    assert vitals.of(facts(job, pod(job, CRASHES, phase="Failed"))) == Vitals()


def test_a_workload_is_down_if_its_pods_are_on_lost_nodes_or_wait_for_one():
    web, lost = owner(), node("a", "Unknown")
    serving, down = pod(web, ready=True), Vitals(down=1, lost_nodes=1)
    assert vitals.of(facts(web, serving, node("a")), silent=["a"]) == down
    assert vitals.of(facts(web, serving, lost)) == down
    assert vitals.of(facts(web, pod(web, on=""), lost)) == down
    assert vitals.of(facts(web, pod(web, on="b"), lost)) == Vitals(starting=1, lost_nodes=1)
    assert vitals.of(facts(web, serving, pod(web, ready=True, on="b"), lost)) == Vitals(
        lost_nodes=1
    )


def test_only_real_nodes_that_count_as_ready_are_asked():
    nodes = node("a"), node("b", "False"), node("c", labels={HOLLOW_LABEL: "true"})
    assert questions.ready_nodes(facts(*nodes)) == ["a"]
