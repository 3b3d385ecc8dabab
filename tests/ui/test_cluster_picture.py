"""What the view Cluster makes of reports, faults, nodes and pods."""

from dataclasses import replace
from functools import partial

from podling.cluster.state import faults
from podling.cluster.state.faults import Fault
from podling.kube.objects import meta
from podling.tools.ui.views.cluster import node_board
from podling.tools.ui.views.cluster.consensus import ELECTION_SECONDS, Consensus
from podling.tools.ui.views.cluster.node_board import UNSCHEDULED, NodeBoard
from tests import manifests

NAMES = ["a", "b", "c"]


def report(name, role, term, leader="", **more):
    log = {"first": 1, "last": 2, "commit": 2, "applied": 2, "terms": [1, 1]}
    state = {"name": name, "role": role, "term": term, "leader": leader, "voters": NAMES}
    return state | {"log": log, "followers": {}, "changes": [], "messages": []} | more


def led_by_a(traced=NAMES):
    consensus = Consensus(traced)
    consensus.begin(0)
    for name in traced or "a":
        consensus.reported(report(name, "leader" if name == "a" else "follower", 1, "a"), 0)
    return consensus


def killed(name):
    return Fault(faults.KILL, name, processes=(name, f"{name}-store"))


def cut(name):
    return Fault(faults.CUT, name, faults.EVERYBODY, loss=1.0)


def state(consensus, now):
    return consensus.picture(0, now)["quorum"]["state"]


def story(consensus, now):
    return [(each["at"], each["text"]) for each in reversed(consensus.picture(0, now)["story"])]


def test_a_fault_is_told_with_the_time_at_which_it_began_and_in_its_place():
    consensus = Consensus([])
    consensus.tell("warning", "n is not Ready.", 110)
    consensus.note_faults([replace(killed("n"), since=100), cut("m")], 139)
    assert story(consensus, 139) == [
        (100, "n was killed."),
        (110, "n is not Ready."),
        (None, "m was cut off."),
    ]


def test_a_replica_joins_as_a_learner_gets_its_vote_and_leaves():
    consensus, grown = led_by_a(), [*NAMES, "d"]
    consensus.note_replicas(grown, 1)
    consensus.reported(report("d", "follower", 1, "a"), 1)
    assert consensus.picture(0, 1)["replicas"][3]["role"] == "learner"
    consensus.reported(report("a", "leader", 1, "a", voters=grown), 1.1)
    consensus.reported(report("a", "leader", 1, "a"), 1.2)
    consensus.note_replicas(NAMES, 1.3)
    assert [each["name"] for each in consensus.picture(0, 1.3)["replicas"]] == NAMES
    assert [text for at, text in story(consensus, 1.3) if at] == [
        "d joins, and copies the log before it may vote.",
        "d has become a voter. A majority is now 3 of 4.",
        "d no longer votes. A majority is now 2 of 3.",
        "d has left the cluster.",
    ]


def test_a_healing_has_a_time_only_if_it_was_seen():
    consensus = Consensus([])
    consensus.note_faults([cut("m"), cut("n")], 100)
    consensus.note_faults([cut("n")], 101)
    consensus.note_faults([], 1300)
    assert story(consensus, 1300)[2:] == [(101, "m was healed."), (None, "n was healed.")]


def test_what_a_page_finds_when_it_opens_has_no_time():
    consensus = led_by_a()
    consensus.note_faults([killed("b"), killed("c")], 0)
    assert {at for at, _ in story(consensus, 0)} == {None}
    consensus.note_faults([], 1)
    assert story(consensus, 1)[-1] == (1, "The quorum is back: writes are committed again.")


def test_an_election_is_told_even_if_it_fits_between_two_reports():
    consensus = led_by_a()
    consensus.note_faults([killed("a")], 0.1)
    assert state(consensus, 0.1) == "electing"
    changes = [{"role": "candidate", "term": 2, "leader": ""}]
    consensus.reported(report("b", "leader", 2, "b", changes=changes), 1)
    picture = consensus.picture(0, 1)
    assert [each["role"] for each in picture["replicas"]] == ["killed", "leader", "follower"]
    assert [each["text"] for each in reversed(picture["story"])] == [
        "a leads in term 1.",
        "a was killed.",
        "b asks for votes in term 2.",
        "b won the election of term 2.",
    ]


def test_the_quorum_is_lost_when_no_majority_can_talk_whatever_the_leader_believes():
    consensus = led_by_a()
    consensus.note_faults([killed("b")], 0)
    assert state(consensus, 0) == "held"
    consensus.note_faults([killed("b"), cut("c")], 0)
    assert state(consensus, 0) == "lost"
    consensus.note_faults([], 0)
    assert consensus.picture(0, 0)["story"][0]["text"].startswith("The quorum is back")


def test_a_loss_that_no_known_fault_explains_is_noticed_too():
    consensus = led_by_a()
    assert state(consensus, 0) == "held"
    for now, expected in ((3, "electing"), (ELECTION_SECONDS + 1, "lost")):
        for name in NAMES:
            consensus.reported(report(name, "pre-candidate", 1), now)
        assert state(consensus, now) == expected
    assert state(consensus, 60) == "down"


def test_each_message_is_drawn_once_and_ends_at_a_cut():
    messages = [{"direction": way, "peer": "b"} for way in ("sent", "received")]
    for traced, ways in ((NAMES, [("a", "b")]), ([], [("a", "b"), ("b", "a")])):
        consensus = led_by_a(traced)
        consensus.note_faults([cut("b")], 0)
        consensus.reported(report("a", "leader", 1, "a", messages=messages), 0)
        drawn = consensus.picture(0, 0)["messages"]
        assert [(each["from"], each["to"]) for each in drawn if each["lost"]] == ways
        assert consensus.picture(drawn[-1]["id"], 0)["messages"] == []


pod = partial(manifests.pod, namespace="n", phase="Succeeded")


def test_only_the_places_between_which_a_pod_moves_have_changed():
    board = NodeBoard()
    for name in ("node-10", "node-2"):
        board.set_node(name, {"metadata": {"name": name}})
    assert board.order() == ["node-2", "node-10"]
    board.set_pod("n/p", pod("p", nodeName="", phase="Pending"))
    version = board.version
    board.set_node("node-10", {"metadata": {"name": "node-10", "resourceVersion": "2"}})
    board.set_pod("n/p", pod("p", nodeName="node-2"))
    assert board.changed(version) == {UNSCHEDULED, "node-2"}
    assert (board.count(UNSCHEDULED), board.count("node-2"), board.tones.total()) == (0, 1, 1)


def test_the_pods_that_stand_for_replicas_are_not_counted():
    board, etcd = NodeBoard(), pod("etcd", nodeName="replica-1")
    etcd["metadata"] |= {
        "annotations": {meta.MIRROR: ""},
        "labels": {"tier": "control-plane"},
    }
    board.set_pod("kube-system/etcd", etcd)
    assert board.tones.total() == 0


def test_a_crowded_card_keeps_the_pod_that_fails():
    board = NodeBoard()
    for number in range(node_board.PODS_MAX):
        board.set_pod(f"n/p{number}", pod(f"p{number}", nodeName="node-1"))
    board.set_pod("n/z", pod("z", nodeName="node-1", phase="Failed"))
    card = board.card("node-1")
    assert (card["count"], len(card["pods"])) == (node_board.PODS_MAX + 1, node_board.PODS_MAX)
    assert card["pods"][-1][:3] == ("n", "z", "bad")


def test_a_write_is_listed_with_what_became_of_it_and_heartbeats_are_not():
    def log(commit, *entries):
        terms, subjects = zip(*entries, strict=True)
        ends = {"first": 1, "last": len(entries), "commit": commit, "applied": commit}
        return ends | {"terms": terms, "subjects": subjects}

    def writes():
        return [(each["subject"], each["state"]) for each in consensus.picture(0, 0)["writes"]]

    consensus = led_by_a()
    shared = (1, "put /registry/leases/kube-system/a"), (1, "put /kept")
    consensus.reported(report("a", "leader", 1, "a", log=log(2, *shared, (1, "put /cut-off"))), 0)
    assert writes() == [("put /cut-off", "open"), ("put /kept", "committed")]
    consensus.reported(report("b", "leader", 2, "b", log=log(3, *shared, (2, ""))), 0)
    assert writes() == [("put /cut-off", "lost"), ("put /kept", "committed")]


def test_a_killed_replica_leads_nothing_although_its_lease_stays():
    consensus = led_by_a()
    consensus.note_duties({"scheduler": "a"}, 0)
    assert consensus.picture(0, 0)["replicas"][0]["duties"] == ["scheduler"]
    consensus.note_faults([killed("a")], 1)
    assert consensus.picture(0, 1)["replicas"][0]["duties"] == []
