"""What a drill does from one of several machines, and what it admits that it cannot do."""

import pytest

from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine
from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.cluster.waiting import Deadline
from podling.kube.objects import meta
from podling.proxy.ingress import classes
from podling.tools.drill import destinations, evidence, findings
from podling.tools.drill.drills import Drill
from podling.tools.drill.observer import Observer
from podling.tools.drill.reach import ONE_MACHINE, Reach
from podling.tools.drill.record import Request
from podling.tools.drill.remote_stops import HEAD_START, Stops
from podling.tools.drill.rounds import Rounds
from podling.tools.drill.scenario import DrillError, Scenario
from podling.tools.drill.workloads import Workload
from tests.podling.tools.drill.records import WEB, life, pod, request, round_of

MACHINES = [
    Machine("a", "10.0.0.1", ""),
    Machine("b", "10.0.0.2", ""),
    Machine("c", "", "", "node"),
]
REACH = Reach("node-a", MACHINES)
NODES = ["node-b", "node-a", "node-c"]


def crashes(tmp_path, name, *nodes):
    """Return the nodes of the pods that `crash` hits, and the finished rounds."""
    pods = [pod(f"on-{each}") for each in nodes]
    for each, node in zip(pods, nodes, strict=True):
        each["spec"]["nodeName"] = f"node-{node}"
    observer = Observer(None, "default", "cluster.local", Deadline(0))
    observer.pods, observer.workloads = pods, {name: Workload(name, len(pods), pods=pods)}
    rounds = Rounds(
        observer, Layout(tmp_path), Scenario(check="true"), Drill("id", "crash", name), REACH
    )
    return [meta.name(each.pods[0]) for each in rounds], rounds


def test_a_crash_hits_the_replica_on_this_machine(tmp_path):
    hit, rounds = crashes(tmp_path, WEB, "b", "a", "c")
    assert (hit, rounds.left_out, rounds.doubt) == (["on-a"], "", "")


@pytest.mark.parametrize(("node", "advice"), [("b", "this drill on b"), ("c", "drain node-c")])
def test_a_crash_of_pods_that_are_all_elsewhere_is_left_out(tmp_path, node, advice):
    hit, rounds = crashes(tmp_path, WEB, node)
    assert (hit, rounds.doubt) == ([], "")
    assert advice in rounds.left_out


def test_pods_with_roles_do_not_pass_unless_each_was_hit(tmp_path):
    hit, rounds = crashes(tmp_path, "statefulset/db", "a", "b")
    assert hit == ["on-a"]
    assert "for on-b, run this drill on b" in rounds.doubt


def test_only_abrupt_drills_need_the_pod_here():
    kinds = "drain", "crash", "kill-node"
    assert [bool(REACH.why_not_at(each, "p", "node-b")) for each in kinds] == [False, True, True]
    assert not ONE_MACHINE.why_not_at("crash", "p", "node-2")


def test_no_node_is_cut_and_none_is_killed_under_the_users_commands():
    url, commands = Scenario(url="http://web"), Scenario(check="true")
    assert "without --advertise" in REACH.why_not("cut-node", url)
    assert "--in-pod" in REACH.why_not("kill-node", commands)
    assert not REACH.why_not("kill-node", url)
    assert not REACH.why_not("kill-node", Scenario(check="true", in_pod="python"))
    assert not REACH.why_not("drain", commands)
    assert not ONE_MACHINE.why_not("cut-node", commands)


@pytest.mark.parametrize(
    ("reach", "kind", "hit", "node"),
    [
        (REACH, "rollout", "", "node-a"),
        (REACH, "drain", "node-a", "node-a"),
        (REACH, "kill-node", "node-a", "node-b"),
        (ONE_MACHINE, "rollout", "", "node-b"),
        (ONE_MACHINE, "drain", "node-b", "node-a"),
    ],
)
def test_the_client_stays_behind_the_strict_proxy_unless_that_dies(reach, kind, hit, node):
    assert reach.client_node(kind, hit, NODES) == node


def test_each_node_has_the_address_of_its_own_machine():
    assert [REACH.address(each) for each in NODES] == ["10.0.0.2", "10.0.0.1", ""]
    assert ONE_MACHINE.address("node-a") == ""


def test_the_client_does_not_move_to_a_lenient_proxy_if_this_node_is_down():
    with pytest.raises(DrillError, match="no node is Ready"):
        REACH.client_node("rollout", "", ["node-b"])


def test_the_times_of_a_client_whose_clock_is_ahead_are_corrected():
    assert Request("url", 31, 32, 30, port=5).earlier_by(30) == Request("url", 1, 2, 0, port=5)


@pytest.mark.parametrize(("name", "address"), [("podling", "10.96.0.9"), ("other", "10.0.0.2")])
def test_an_ingress_is_entered_on_the_clients_machine(name, address):
    ingress = {
        "metadata": {"name": "web"},
        "spec": {"ingressClassName": name, "rules": [{"host": "shop"}]},
        "status": {"loadBalancer": {"ingress": [{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]}},
    }
    entrance = {
        "metadata": {"namespace": "kube-system", "name": "podling-ingress"},
        "spec": {"clusterIP": "10.96.0.9"},
    }
    known = [classes.built_in(default=True)]
    entry = destinations.near_client(ingress, "10.0.0.2", known, [entrance])
    for url in "http://shop:28017/", "http://10.0.0.1/":
        assert destinations.find(url, "default", "", [], [entry])[1:] == (address, 80)


@pytest.mark.parametrize(
    ("kind", "is_called_here", "is_front_elsewhere", "is_judged"),
    [
        ("evict", False, True, False),
        ("evict", True, True, True),
        ("evict", False, False, True),
        ("crash", False, True, True),
    ],
)
def test_a_gentle_drill_needs_a_caller_here(kind, is_called_here, is_front_elsewhere, is_judged):
    front = life("front", workload="deployment/front", is_elsewhere=is_front_elsewhere)
    record = round_of(kind, life("a", deleted=11), front)
    record.called = {WEB}
    request(record, 12, "", at="front")
    if is_called_here:
        record.traffic.append(Sighting(12, sightings.CONNECTED, "ip-a", "client:9"))
    assert (not evidence.why_inconclusive(record)) == is_judged
    assert evidence.is_dependency(record) == (is_front_elsewhere and not is_called_here)


def test_a_failed_request_counts_even_if_all_callers_are_elsewhere():
    front = life("front", workload="deployment/front", is_elsewhere=True)
    record = round_of("evict", life("a", deleted=11), front)
    record.called = {WEB}
    request(record, 12, "refused", at="front")
    assert not evidence.why_inconclusive(record)


def test_a_client_without_a_journal_relies_on_what_it_reached_before():
    record = round_of("kill-node", life("a", deleted=11), node="node-1")
    record.own_node = "node-1"
    assert "no request was seen" in evidence.why_inconclusive(record)
    record.reached_before = {WEB}
    assert not evidence.why_inconclusive(record)
    assert "milder than a dead machine" in " ".join(evidence.remarks(record))


def stopping(hook, exit_code=None):
    state = {"running": {}} if exit_code is None else {"terminated": {"exitCode": exit_code}}
    made = pod("a")
    made["metadata"] |= {"deletionTimestamp": "2027-01-01T00:00:00Z"}
    made["metadata"] |= {"deletionGracePeriodSeconds": 30}
    made["spec"] |= {"nodeName": "node-b"}
    made["spec"]["containers"] = [{"name": "main", "lifecycle": {"preStop": hook}}]
    made["status"]["containerStatuses"] = [{"name": "main", "state": state}]
    return made


@pytest.mark.parametrize(
    ("hook", "wait"),
    [
        ({}, 0),
        ({"sleep": {"seconds": 5}}, 5),
        ({"exec": {"command": ["/bin/sh", "-c", "sleep 3"]}}, 3),
        ({"exec": {"command": ["sh", "-c", "sleep 3; flush"]}}, 8),
        ({"sleep": {"seconds": 20}}, 8),
    ],
)
def test_sigterm_follows_the_hook_and_precedes_the_exit(hook, wait):
    stops = Stops()
    stops.see(pod("a"), 50)
    stops.see(stopping(hook), 100)
    assert not stops.take(99 + wait)
    for _ in range(2):
        stops.see(stopping(hook, 0), 108)
    seen = [(each.kind, each.time) for each in stops.take(200)]
    assert seen == [("sigterm", pytest.approx(100 + wait - HEAD_START)), ("exited", 108)]


@pytest.mark.parametrize(
    ("code", "end", "causes"), [(137, 130, ["sigterm-ignored"]), (137, 101, []), (0, 130, [])]
)
def test_a_container_on_another_machine_is_seen_to_outlast_its_grace_period(code, end, causes):
    record, stops = round_of("evict"), Stops()
    record.own_node = "node-a"
    record.see_pods([pod("a")], 0)
    record.see_pods([stopping({})], 100)
    stops.see(stopping({}), 100)
    stops.see(stopping({}, code), end)
    record.see_nodes(stops.take(end))
    found = list(findings.of_kills(record))
    assert [each.cause for each in found] == causes
    assert not any("after its SIGTERM" in each.summary for each in found)
