"""How looks at the pods and the nodes' journals become the history of each pod."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill.drills import Drill
from podling.tools.drill.record import NEVER
from tests.manifests import an_owner
from tests.podling.tools.drill.records import WEB, leaving, life, pod, request, round_of

LEAVING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def test_each_change_of_a_pod_is_noted_when_it_is_first_seen():
    record = round_of("rollout")
    looks = [pod("a", ready=ready) for ready in (False, True, True, False)]
    looks += [pod("a", metadata=LEAVING)] * 2
    for now, each in enumerate(looks, 1):
        record.see_pods([each, pod("of-a-job", owner=an_owner("Job"))], now)
    for now in 7, 8:
        record.see_pods([], now)
    (only,) = record.lives.values()
    assert record.now == 8
    assert only.phases() == [
        (1, "starting"),
        (2, "ready"),
        (4, "unready"),
        (5, "terminating"),
        (7, "gone"),
    ]


def test_a_pod_that_vanishes_was_deleted_and_keeps_its_address():
    record = round_of("rollout")
    spec = {"nodeName": "node-2", "volumes": [{}, {"persistentVolumeClaim": {"claimName": "data"}}]}
    record.see_pods([pod("a", status={"podIP": "10.0.0.1"}, **spec)], 1)
    record.see_pods([pod("a", status={"containerStatuses": [{"restartCount": 2}]}, **spec)], 2)
    record.see_pods([], 3)
    seen = record.lives["a"]
    assert (seen.node, seen.address, seen.restarts) == ("node-2", "10.0.0.1", 2)
    assert (seen.claims, seen.deleted, seen.gone) == ({"data"}, 3, 3)


def test_a_kill_counts_only_after_the_signal_to_the_same_container():
    record = round_of("rollout", life("a", deleted=10))
    call = Sighting(11, sightings.CONNECTED, "ip-a", "client:1")
    record.see_nodes(
        [
            call,
            Sighting(11, sightings.SIGTERM, uid="unknown", container="main"),
            Sighting(11, sightings.SIGTERM, uid="a", container="main"),
            Sighting(12, sightings.SIGTERM, uid="a", container="main"),
            Sighting(13, sightings.SIGTERM, uid="a", container="sidecar"),
            Sighting(14, sightings.KILLED, uid="a", container="main"),
            Sighting(14, sightings.KILLED, uid="a", container="other"),
        ]
    )
    assert record.traffic == [call]
    assert (record.lives["a"].signalled, record.lives["a"].kills) == (11, {"main": 14})


def test_each_time_without_a_ready_pod_is_a_gap():
    flapping = life("a", 1)
    flapping.readiness += [(2, False), (3, True), (11, False), (12, True), (13, False)]
    record = round_of("crash", flapping, leaving("b", 20, ready=15))
    assert record.gaps(WEB) == [(11, 12), (13, 15), (20, 99)]
    assert flapping.ready_since(0) == NEVER


def test_failures_are_counted_from_a_time_on():
    record = round_of("crash")
    for start in 11, 12:
        request(record, start, "refused")
    assert [each.start for each in record.failures(12)] == [12]


@pytest.mark.parametrize(
    ("pods", "ended", "time"),
    [
        ([life("a")], NEVER, 10),
        ([life("a")], 15, 15),
        ([life("a", 20)], 15, 22),
        ([leaving("a", 20)], 15, 22),
        ([leaving("a", 20, gone=30)], 15, 30),
    ],
)
def test_readiness_and_deletions_count_as_changes_once_the_proxies_have_heard(pods, ended, time):
    assert round_of("rollout", *pods, ended=ended).last_change() == time


def test_a_pod_that_only_flaps_makes_no_progress():
    flapping = life("a", 5)
    flapping.readiness += [(20, False), (21, True)]
    assert round_of("crash").last_progress() == 0
    assert round_of("crash", flapping).last_progress() == 5
    assert round_of("crash", flapping, leaving("b", gone=12)).last_progress() == 12


def test_a_fault_hits_its_workload_those_with_new_pods_and_those_on_its_node():
    pods = [
        life("a", 11, "new"),
        life("b", 0, "neighbor", "node-2"),
        life("c", 10, "elsewhere"),
        life("d", 0, "unscheduled", ""),
    ]
    assert round_of("drain", *pods, node="node-2").affected_workloads() == {WEB, "new", "neighbor"}
    record = round_of("command", *pods)
    record.drill = Drill("id", "command")
    assert record.affected_workloads() == {"new"}
