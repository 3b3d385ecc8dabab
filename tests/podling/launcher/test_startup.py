"""`podling up` starts what is missing, and returns only when all of it works."""

import os

import pytest

from podling.cluster.errors import ClusterError
from podling.cluster.state import faults
from podling.cluster.state.faults import BY_DRILL, EVERYBODY, Fault
from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.launcher.drill_traces import DrillTraces
from podling.launcher.fault_board import FaultBoard
from podling.launcher.startup import Startup
from tests.podling.cluster.served import in_turn, machines, node

NODES = "GET /api/v1/nodes"


def listing(*nodes):
    return 200, {"items": list(nodes)}


READY = listing(node("node-1"), node("node-2"))


@pytest.fixture
def up(served, stand_ins):
    served.front.answers[NODES] = READY
    stand_ins.start("forkserver")

    def up(seconds=60):
        Startup(served.layout, served.cluster, stand_ins.said.append).run(Deadline(seconds))

    return up


def test_only_the_missing_processes_are_started_and_stores_come_first(served, stand_ins, up):
    served.grow(replicas=2)
    for name in ("replica-1-store", "replica-2"):
        stand_ins.start(name)
    up()
    assert stand_ins.started == ["replica-2-store", "replica-1", "node-1-shim", "node-1"]
    assert stand_ins.said[0] == f"starting {', '.join(stand_ins.started)}"
    assert not stand_ins.ended


@pytest.mark.parametrize(("name", "path"), [("replica-1", "/readyz"), ("node-1", "/healthz")])
def test_it_waits_for_every_replica_and_kubelet(served, up, name, path):
    server = served.servers[name]
    server.answers[f"GET {path}"] = in_turn((503, b"not yet"), (200, b"ok"))
    up()
    assert server.asked("GET").count(path) == 2


def test_missing_cel_is_told_once_although_no_node_becomes_ready(served, stand_ins, up):
    served.servers["replica-1"].answers["GET /debug/state"] = 200, {"has_cel": False}
    served.front.answers[NODES] = listing(node("node-1", "False"))
    with pytest.raises(ClusterError):
        up(0.2)
    (warning,) = (line for line in stand_ins.said if "CEL" in line)
    assert warning.startswith("warning: CEL is missing on replica-1, so admission policies")


def test_it_waits_for_a_node_to_become_ready(served, stand_ins, up):
    served.front.answers[NODES] = in_turn(listing(node("node-1", "False")), READY)
    up()
    assert served.front.asked("GET").count("/api/v1/nodes") == 2
    assert not stand_ins.ended, "a node that has just started needs time to register"


def test_the_timeout_says_what_each_node_lacks(served, up):
    served.grow(nodes=2)
    served.front.answers[NODES] = listing(node("node-1", "False", "no disk"))
    served.layout.log("node-2").write_text("cannot register this node: denied; retrying in 1 s\n")
    with pytest.raises(ClusterError) as caught:
        up(0)
    assert "node-1 to be Ready (no disk), node-2 to be Ready (" in str(caught.value)
    assert "its registration is refused: denied)" in str(caught.value)


def test_the_timeout_names_only_the_checks_that_a_replica_fails(served, up):
    served.servers["replica-1"].answers["GET /readyz"] = 500, b"[+]ping ok\n[-]etcd failed\n"
    with pytest.raises(ClusterError, match=r"the cluster to serve \(etcd failed\)"):
        up(0)


def test_the_timeout_says_how_to_wait_longer(served, up):
    served.front.answers[NODES] = listing(node("node-1", "False"))
    with pytest.raises(ClusterError, match="keep starting: to wait longer, run `podling up` again"):
        up(0)


def test_the_process_of_a_deleted_node_is_restarted_but_its_pods_are_not(served, stand_ins, up):
    served.grow(nodes=2)
    stand_ins.start_all()
    served.front.answers[NODES] = in_turn(listing(node("node-1", "False")), READY)
    up()
    assert stand_ins.stopped == stand_ins.started == ["node-2"]


def test_a_process_that_ends_is_reported_with_the_errors_of_this_run(served, stand_ins, up):
    log = served.layout.log("node-1")
    log.write_text("2026 ERROR of an earlier run\n")

    def crash(name):
        if name == "node-1":
            log.write_text(f"{log.read_text()}2027 INFO starting\n2027 CRITICAL port in use\n")
            stand_ins.kill(name)

    stand_ins.on_start = crash
    with pytest.raises(ClusterError, match=r"node-1 ended at once:\n2027 CRITICAL port in use\n"):
        up()


def test_an_api_server_that_ends_for_its_stores_repair_is_started_again(served, stand_ins, up):
    def lose_store(name):
        if name == "replica-1" and stand_ins.started.count(name) == 1:
            served.layout.log(name).write_text(
                "2027 ERROR stopping because store-connection died\n"
            )
            stand_ins.kill(name)

    stand_ins.on_start = lose_store
    up()
    assert stand_ins.started.count("replica-1") == 2


def test_a_paused_process_is_reported_instead_of_waited_for(stand_ins, up):
    stand_ins.start("node-1-shim")
    stand_ins.pause("node-1-shim")
    with pytest.raises(ClusterError, match=r"^node-1-shim cannot .* chaos resume node-1$"):
        up()


def test_hollow_nodes_count_only_on_the_word_of_the_process_that_runs_now(served, stand_ins, up):
    served.change(hollow_nodes=2)
    ready = served.layout.ready("hollow-nodes")
    ready.write_text(str(os.getpid()))
    with pytest.raises(ClusterError, match="2 hollow nodes to be Ready"):
        up(0)
    ready.write_text(str(stand_ins.pid("hollow-nodes")))
    up()


def test_a_machine_waits_until_its_own_replica_serves(served, up):
    served.join()
    agent = served.agent(machines()[0])
    reports = [(200, {"store": "follower", "serving": names}) for names in (["b"], ["a", "b"])]
    agent.answers["GET /v1/report"] = in_turn(*reports)
    up()
    assert len(agent.requests) == 2


def test_a_users_fault_stays_and_is_named_but_a_silent_kill_ends(served, stand_ins, up):
    cut = Fault(faults.CUT, "replica-1", EVERYBODY)
    board = FaultBoard(served.layout)
    board.add([cut, Fault(faults.KILL, "node-1", EVERYBODY, processes=("node-1", "node-1-shim"))])
    up()
    assert board.in_force() == [cut]
    (warning,) = [each for each in stand_ins.said if "fault" in each]
    assert str(cut) in warning


def test_the_node_that_a_running_drill_has_killed_stays_down(served, stand_ins, up):
    served.grow(nodes=2)
    killed = Fault(faults.KILL, "node-2", named=BY_DRILL)
    FaultBoard(served.layout).add([killed])
    served.front.answers[NODES] = listing(node("node-1"), node("node-2", "Unknown"))
    with DrillTraces(served.layout).lock():
        up()
    assert "node-1" in stand_ins.started
    assert not {"node-2", "node-2-shim"} & set(stand_ins.started)
    assert FaultBoard(served.layout).in_force() == [killed]
    assert f"a drill is running (pid {os.getpid()})" in stand_ins.said[0]


def test_what_an_interrupted_drill_has_left_is_ended(served, stand_ins, up):
    del served.front.answers[NODES]
    served.api.add(kinds.NODE, node("node-1"))
    stand_ins.start("replica-1")
    drill = DrillTraces(served.layout)
    with drill.lock():
        drill.cordon("node-1")
        FaultBoard(served.layout).add([Fault(faults.KILL, "node-1", named=BY_DRILL)])
    up()
    assert "node-1" in stand_ins.started and "replica-1" in stand_ins.told_of_faults()
    assert not FaultBoard(served.layout).in_force() and not served.layout.drill_lock.exists()
    assert not served.api.get(kinds.NODE, "node-1")["spec"].get("unschedulable")
