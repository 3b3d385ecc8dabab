"""What `podling status`, the page and alerts say about the standbys of databases."""

import pytest

from podling.diagnosis import local_volumes, standbys, volume_picture, volume_safety
from podling.diagnosis.findings import Diagnosis
from podling.diagnosis.volume_safety import Situation
from podling.kube.objects.database_roles import Cause, Phase, Standby, Takeover
from podling.kube.objects.volume_state import State
from podling.operate.alerts import check_results
from tests.podling.diagnosis.placed_volumes import NOW, behind, database, volume

MEMBERS = {"node-a", "node-b", "node-c"}
BUILDING = {"standby": None, "successor": Standby("node-a", 2)}


def situation(*volumes, members=MEMBERS, **facts):
    return Situation(local_volumes.among(volumes), members, NOW, **facts)


def takeover(age, cause=Cause.FAILOVER):
    return Takeover(NOW - age, cause, "node-a", "node-b")


def judged(given):
    found = volume_safety.concerns(given)
    return found, volume_safety.verdict(given, found)


def test_a_current_standby_makes_a_volume_safe_without_a_copy():
    given = situation(database(lag=1200))
    assert judged(given) == (
        [],
        "the data survives the loss of any machine: every local volume has a copy or a current "
        "standby",
    )
    roles = "standby on c (current, lag 1,200 bytes)"
    assert [*standbys.lines(given.volumes)] == [f"the database shop/data: primary on b, {roles}"]
    [row] = volume_picture.judged(given)["volumes"]
    assert (row["tone"], row["copy"]) == ("good", roles)
    assert "the last 10s of writes:" in judged(situation(database(), volume("files")))[1]


@pytest.mark.parametrize(
    ("stored", "facts", "cause", "words", "is_problem", "is_safe"),
    [
        (database(), {"unreached": {"node-c"}}, "standby-down", "on c, which does", False, False),
        (database(standby=behind(NOW - 5)), {}, "no-standby", "not current", False, False),
        (database(standby=behind(NOW - 70)), {}, "no-standby", "not current", True, False),
        (database(volume(), standby=behind(NOW - 70)), {}, "no-standby", "on c", True, True),
        (database(volume(), **BUILDING), {}, "first-standby", "under way", False, True),
        (database(volume(), **BUILDING, problem="no room"), {}, "no-standby", "room", True, True),
        (
            database(volume(), **BUILDING, takeovers=(takeover(70, Cause.SWITCHOVER),)),
            *({}, "no-standby", "standby on a (being built)", True, True),
        ),
        (database(problem="a is full"), {}, "standby-trouble", "but a is full", False, True),
        (
            database(volume(), standby=None, obstacle="it has slots"),
            *({}, "standby-obstacle", "it has slots", False, True),
        ),
        (database(weaknesses=("fsync=off",)), {}, "weak-commits", "fsync=off", False, True),
        (database(), {"silent": {"node-b"}}, "owner-down", "c has not taken over", True, False),
        (
            database(standby=behind(NOW - 5), phase=Phase.PROMOTING),
            *({"silent": {"node-b"}}, "owner-down", "podling volume recover", True, False),
        ),
        (database(), {"members": {"node-a", "node-c"}}, "owner-gone", "every commit", True, False),
        (
            database(volume(holder="", state=State.UNFIT)),
            *({}, "unfit", "Start from its standby on c", True, False),
        ),
    ],
)
def test_each_state_of_a_standby_gives_one_true_remark(
    stored, facts, cause, words, is_problem, is_safe
):
    [found], verdict = judged(situation(stored, **facts))
    assert (found.cause, found.is_problem) == (cause, is_problem) and words in found.text
    assert verdict.startswith("the data survives") == is_safe
    assert ("does not commit synchronously" in verdict) == (cause == "weak-commits")


def test_two_machines_are_not_blamed_for_lacking_a_standby():
    stored = database(volume(), standby=None, obstacle="there are too few machines")
    assert judged(situation(stored, members={"node-a", "node-b"}))[0] == []


def test_recent_failovers_and_recoveries_are_events_but_no_problems():
    past = takeover(10**6), takeover(90, Cause.SWITCHOVER), takeover(60, Cause.RECOVERY)
    found, _ = judged(situation(database(takeovers=(*past, takeover(30)))))
    assert found[1].text == "the database shop/data failed over from a to b at 2027-01-15T07:59:30Z"
    result = check_results.summarize([], [each.sentence for each in found], Diagnosis(), found, "")
    assert not result.troubles
    events = [(each.time, each.trouble.cause) for each in sorted(result.events)]
    assert events == [(NOW - 60, "recovery"), (NOW - 30, "failover")]
    under_way = database(takeovers=(takeover(1),), phase=Phase.PROMOTING)
    assert judged(situation(under_way))[0] == []
