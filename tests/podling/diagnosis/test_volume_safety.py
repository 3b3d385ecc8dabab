"""What `podling status` says about the copies of volumes, and which of it fails `--check`."""

import pytest

from podling.diagnosis import local_volumes, volume_safety
from podling.diagnosis.volume_safety import Situation
from podling.kube.objects.volume_state import INTERVAL, State
from tests.podling.diagnosis.placed_volumes import NOW, volume

MEMBERS = {"node-a", "node-b"}
RECOVER = "podling volume recover shop/data"
COMPLETE, UNFIT = {"state": State.COMPLETE}, {"state": State.UNFIT, "problem": "it was emptied"}
NO_COPY, OLD = {"holder": ""}, {"moment": NOW - 600}
SLOW_FAILURE = {"tried": NOW - 400, "took": 305, "problem": "too busy"}
FAILING = {"moment": NOW - 70, "tried": NOW - 46, "took": 45, "problem": "too busy"}
B_IS_DOWN = {"silent": {"node-b"}}


def situation(*volumes, **facts):
    return Situation(local_volumes.among(volumes), MEMBERS, NOW, **facts)


def claim(interval):
    return {"claims": {"shop/data": {"metadata": {"annotations": {INTERVAL: interval}}}}}


@pytest.mark.parametrize(
    ("stored", "facts", "cause", "words"),
    [
        (volume(node="node-c"), {}, "owner-gone", RECOVER),
        (volume(node="node-c", **NO_COPY), {}, "owner-gone", "no copy, so have that machine join"),
        (volume(node="node-c", **COMPLETE), {"silent": {"node-a"}}, "owner-gone", RECOVER),
        (volume(**UNFIT), {}, "unfit", f"on b it was emptied. Start from its copy on a: {RECOVER}"),
        (volume(**UNFIT, **NO_COPY), {}, "unfit", "annotate pv pv-data podling.io/placement-"),
        (volume(), B_IS_DOWN, "owner-down", f"`podling machine remove b`, and then `{RECOVER}`"),
        (volume(**COMPLETE), B_IS_DOWN, "owner-down", "from its complete copy"),
        (volume(**NO_COPY), B_IS_DOWN, "owner-down", "no copy: run `podling up` there"),
        (volume(**NO_COPY, problem="no room"), {}, "no-copy", "has no copy: no room"),
        (volume(**NO_COPY, problem="no room"), {}, "no-copy", f"pvc data {INTERVAL}=off"),
        (volume(**OLD, problem="too\nbusy"), {}, "late-copy", "that is 10m old: too busy"),
        (volume(**OLD, **SLOW_FAILURE), {}, "late-copy", "that is 10m old: too busy"),
        (volume(**FAILING), {}, "late-copy", "since then would not survive the loss of b"),
        (volume(**NO_COPY, problem="busy"), {}, "no-copy", "would not survive the loss of b"),
        (volume(**OLD), claim("soon"), "late-copy", "see `podling logs` on b and a"),
    ],
)
def test_a_volume_that_cannot_be_mounted_or_lacks_its_copy_is_a_problem(
    stored, facts, cause, words
):
    (found,) = volume_safety.concerns(given := situation(stored, **facts))
    assert (found.cause, found.is_problem) == (cause, True) and words in found.text
    assert "1 of 1 local" in volume_safety.verdict(given, [found])


@pytest.mark.parametrize(
    ("stored", "facts", "cause", "words"),
    [
        (volume(**NO_COPY), {}, "first-copy", "under way"),
        (volume(holder="node-c"), {}, "first-copy", "no copy yet"),
        (volume(**NO_COPY, is_copied=False), {}, "copies-off", f"pvc data {INTERVAL}=4s"),
        (volume(), {"silent": {"node-a"}}, "holder-down", "on a, which is down"),
        (volume(), {"unreached": {"node-a"}}, "holder-down", "on a, which does not answer"),
        (volume(node="node-c", state=State.NEW), {}, "waits", "volume recover shop/data"),
        (volume(node="node-c", recorded=False), {}, "waits", "join again as c"),
    ],
)
def test_a_copy_that_is_pending_turned_off_or_unreachable_does_not_fail_the_status_check(
    stored, facts, cause, words
):
    (found,) = volume_safety.concerns(given := situation(stored, **facts))
    assert (found.cause, found.is_problem) == (cause, False) and words in found.text
    assert "not all data would survive" in volume_safety.verdict(given, [found])


@pytest.mark.parametrize(
    ("stored", "facts", "age"),
    [
        (volume(), {}, "10s"),
        (volume(failure="an old story"), {}, "10s"),
        (volume(moment=NOW - 120), {}, "2m"),
        (volume(**OLD), claim("1h"), "10m"),
        (volume(**OLD, took=300), {}, "10m"),
        (volume(**OLD, **COMPLETE), {}, ""),
        (volume(node="node-c", **COMPLETE), {}, ""),
    ],
)
def test_status_reports_nothing_about_a_volume_whose_copy_is_recent_enough(stored, facts, age):
    given = situation(stored, volume("shared", ""), **facts)
    assert volume_safety.concerns(given) == []
    assert (f"the last {age} of writes" if age else "any machine:") in volume_safety.verdict(
        given, []
    )


def test_a_volume_without_a_copy_is_no_problem_in_a_cluster_of_one_machine():
    stored = local_volumes.among([volume(**NO_COPY, problem="there is no other machine")])
    (found,) = volume_safety.concerns(Situation(stored, {"node-b"}, NOW))
    assert (found.cause, found.is_problem) == ("no-copy", False)


def test_a_failed_drain_and_leftover_volume_files_are_reported_without_failing_the_check():
    facts = {"cordoned": {"node-b"}, "aside": {"node-a": ["/aside/pv-data-1"]}}
    given = situation(volume(failure="no node fits", problem="a bad interval"), **facts)
    _, drain, aside = found = volume_safety.concerns(given)
    assert "cordoned node-b: no node fits" in drain.text and "/aside/pv-data-1 on a" in aside.text
    assert "the volume shop/data" in aside.text
    assert not any(each.is_problem for each in found)
    assert volume_safety.verdict(given, found).startswith("the data survives")


def test_status_calls_data_safe_only_if_there_are_volumes_and_the_controller_tracks_them_all():
    assert "not all data would survive" in volume_safety.verdict(
        situation(volume(recorded=False)), []
    )
    assert volume_safety.verdict(situation(), []) == ""


def test_volumes_that_share_pods_are_grouped_transitively_within_one_node():
    stored = [
        volume("a", together=("pv-b", "pv-deleted")),
        volume("b"),
        volume("c", together=("pv-b", "pv-d")),
        volume("d", "node-a"),
    ]
    groups = local_volumes.groups(local_volumes.among(stored))
    assert [[each.name[-1] for each in group] for group in groups] == [["a", "b", "c"], ["d"]]
