"""What a preemption writes, and what a budget is taken to allow while no controller updates it."""

import pytest

from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

BUDGET = "PodDisruptionBudget/web"
FULL = "Warning FailedScheduling: 0/1 nodes are available: 1 Insufficient cpu."
WAITS = f"{FULL} preemption: not eligible due to a terminating pod on the nominated node."


def pod(name, priority, cpu=4, on=None, **more):
    return a.pod(
        name, priority=priority, requests={"cpu": str(cpu)}, nodeName=on and f"node-{on}", **more
    )


def nominations(bench):
    found = {meta.name(each): each["status"].get("nominatedNodeName") for each in bench.all("Pod")}
    return {name: node[-1] for name, node in found.items() if node}


def victims(bench):
    return [line.rpartition("/")[2] for line in bench.writes if line.startswith("DELETE")]


@on_bench("scheduler")
def test_each_victim_is_marked_and_deleted_and_the_pod_waits_for_the_last(bench):
    bench.create(a.node("a"), pod("x", 2, 1, "a"), pod("y", 1, 1, "a"), pod("z", 0, 1, "a"))
    with bench.refusing("PATCH pods/x/status", 404):
        bench.create(pod("p", 9))
    mark = {
        "type": "DisruptionTarget",
        "status": "True",
        "reason": "PreemptionByScheduler",
        "message": "default-scheduler: preempting to accommodate a higher priority pod",
        "lastTransitionTime": bench.stamp,
        "observedGeneration": 1,
    }
    uids = {meta.name(each): meta.uid(each) for each in bench.all("Pod")}
    for name in "yz":
        assert bench.sent(f"PATCH pods/{name}/status") == [
            {"metadata": {"uid": uids[name]}, "status": {"conditions": [mark]}}
        ]
    assert victims(bench) == ["y", "z"]
    preempted = f"Normal Preempted: Preempted by pod {uids['p']} on node node-a"
    assert bench.told == [FULL, preempted, preempted]
    assert [each["involvedObject"]["name"] for each in bench.link.events] == ["p", "y", "z"]
    for name in "xy":
        bench.delete(f"Pod/{name}")
        assert (bench.told, nominations(bench)) == ([WAITS], {"p": "a"})
    bench.delete("Pod/z")
    assert bench.writes == ["POST pods/p/binding"]


@on_bench("scheduler")
def test_a_pod_does_not_preempt_again_while_its_requests_are_under_way(bench):
    bench.create(a.node("a"), pod("x", 1, 1, "a"), pod("y", 0, 1, "a"))
    bench.become("ready", "y")
    bench.link.answer_delay = 3
    bench.create(pod("p", 9))
    bench.link.answer_delay = 0
    bench.delete("Pod/x")
    assert (bench.told, victims(bench)) == ([WAITS], [])
    bench.wait(2)
    assert victims(bench) == ["y"]
    assert bench.conditions("Pod/y").keys() >= {"Ready", "DisruptionTarget"}


def guard(bench, **status):
    """Fill three nodes. The pods that are cheapest to lose, on `a` and `b`, have a budget."""
    pods = pod("a", 0, on="a"), pod("b", 1, on="b"), pod("c", 2, on="c", labels={"app": "other"})
    bench.create(*a.nodes("abc"), *pods, a.budget(), a.budget("of-nothing", selector=None))
    bench.report(BUDGET, **status)


@pytest.mark.parametrize(
    ("news", "second"),
    [
        pytest.param(lambda bench: None, "c", id="it has not heard of the victim"),
        pytest.param(lambda bench: bench.report(BUDGET, expectedPods=3), "b", id="it has"),
        pytest.param(lambda bench: bench.delete("Pod/a"), "b", id="the victim is gone"),
        pytest.param(
            lambda bench: [bench.delete("Pod/a"), bench.create(a.pod("a", schedulerName="other"))],
            "b",
            id="the victim is replaced",
        ),
    ],
)
@on_bench("scheduler")
def test_a_victim_is_taken_from_its_budget_once(bench, news, second):
    guard(bench, disruptionsAllowed=1)
    bench.create(pod("p", 9))
    assert victims(bench) == ["a"]
    news(bench)
    bench.create(pod("q", 9))
    assert victims(bench) == [second]


@on_bench("scheduler")
def test_a_budget_cannot_know_of_a_victim_that_still_runs(bench):
    guard(bench, disruptionsAllowed=1)
    bench.link.answer_delay = 9
    bench.create(pod("p", 9))
    bench.report(BUDGET, expectedPods=3)
    bench.create(pod("q", 9))
    assert nominations(bench) == {"p": "a", "q": "c"}


@on_bench("scheduler")
def test_a_failed_preemption_costs_the_budget_nothing(bench):
    guard(bench, disruptionsAllowed=1)
    with bench.refusing("PATCH pods/a/status"):
        bench.create(pod("p", 9))
        assert len(bench.sent("PATCH pods/a/status")) > 1
        assert victims(bench) == []
        bench.delete("Pod/p")
    bench.change("Node/node-a", unschedulable=True)
    bench.create(pod("q", 9))
    assert victims(bench) == ["b"]


@on_bench("scheduler")
def test_a_pod_that_is_being_evicted_is_the_cheapest_victim(bench):
    guard(bench, disruptedPods={"b": bench.stamp})
    bench.create(pod("p", 9), pod("q", 9))
    assert nominations(bench) == {"p": "b", "q": "c"}


@on_bench("scheduler")
def test_a_displaced_pod_makes_room_elsewhere(bench):
    bench.create(*a.nodes("ab"), pod("a", 0, on="a"), pod("b", 1, on="b"))
    bench.create(pod("middle", 5))
    bench.create(pod("high", 9))
    assert (nominations(bench), victims(bench)) == ({"high": "a", "middle": "b"}, ["b"])


@pytest.mark.parametrize(("other", "expected"), [(1, {"p": "b"}), (9, {})])
@on_bench("scheduler")
def test_room_that_a_preemptor_can_no_longer_use_goes_to_others(bench, other, expected):
    bench.create(*a.nodes("ab"), pod("a", 0, 2, "a"), pod("b", other, on="b"))
    bench.create(pod("p", 9))
    bench.create(pod("small", 0, 1))
    bench.report("Node/node-a", allocatable={"cpu": "3"})
    assert not bench.writes
    bench.skip(297)  # The preemptor alone has waited for five minutes.
    assert nominations(bench) == expected
    assert "POST pods/small/binding" in bench.writes


@on_bench("scheduler")
def test_the_futility_of_one_pod_says_nothing_about_another(bench):
    late = a.storage_class("example.com/disk", late=True)
    bench.create(*a.nodes("ab"), pod("a", 1, on="a"), pod("b", 2, on="b"), late, a.claim())
    for name, volumes in (("a", []), ("b", a.uses())):
        bench.create(*(pod(f"low-{name}{n}", 0, volumes=volumes) for n in range(2)))
        assert [
            text.endswith("2 No preemption victims found for incoming pod.") for text in bench.told
        ] == [True] * 2
        bench.create(pod(f"high-{name}", 9, volumes=volumes))
        assert victims(bench) == [name]


@on_bench("scheduler")
def test_the_next_leader_waits_for_the_same_victims_although_cheaper_ones_have_come(bench):
    bench.create(a.node("a"), pod("a", 5, on="a"), pod("p", 9))
    bench.stop()
    bench.create(a.node("b"), pod("b", 0, on="b"))
    bench.start()
    assert (nominations(bench), victims(bench)) == ({"p": "a"}, [])


@on_bench("scheduler")
def test_a_victim_that_serves_a_second_preemptor_still_counts_against_its_budget(bench):
    guard(bench, disruptionsAllowed=1)
    for name in "pqr":
        bench.create(pod(name, 9, 2))
    assert nominations(bench) == {"p": "a", "q": "a", "r": "c"}
