"""Which faults are planned, which requests they hit, and how they are named."""

import pytest

from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.journal import Request
from podling.tools.explore.observing.states import Masking
from podling.tools.explore.planning import schedules
from podling.tools.explore.planning.schedules import Fault, Schedule, Write

DELETION = Write("delete", "secrets", "default", "key", 1)


def secret(name="key", namespace="default", kind="Secret"):
    return Key(kind, "", namespace, name)


@pytest.mark.parametrize(
    ("request_", "matches"),
    [
        (Request("delete", "secrets", secret()), True),
        (Request("create", "secrets", secret()), False),
        (Request("delete", "pods", secret()), False),
        (Request("delete", "secrets", secret("other")), False),
        (Request("delete", "secrets", secret(namespace="other")), False),
    ],
)
def test_a_write_matches_by_verb_resource_namespace_and_name(request_, matches):
    assert DELETION.matches(request_) == matches


def test_a_write_is_counted_among_those_that_its_rule_would_match():
    uid = "12345678-0000-0000-0000-000000000000"
    made = [("create", f"a-{uid}"), ("create", "b"), ("create", f"a-{uid}")]
    made += [("deletecollection", "b"), ("deletecollection", "c")]
    requests = [Request(verb, "secrets", secret(name)) for verb, name in made]
    writes = schedules.writes(requests, Masking({}))
    assert list(map(str, writes)) == [
        "create secrets default/a-*",
        "create secrets default/b",
        "create secrets default/a-* (no. 2)",
        "deletecollection secrets default",
        "deletecollection secrets default (no. 2)",
    ]
    assert writes[-1].matches(requests[-1])


def test_an_outage_at_a_write_lasts_through_the_next_step_if_there_is_one():
    plan = schedules.plan([[], [DELETION], [DELETION]])
    outages = [each for each in plan if each.fault is Fault.OUTAGE and each.write]
    assert [(each.step, each.last_step) for each in outages] == [(1, 2)]


def test_the_watch_that_lags_is_that_of_the_whole_resource():
    plan = schedules.plan([[Write("patch", "sites/status", "default", "shop", 1)]])
    assert "0:stale-watch:sites" in [each.id for each in plan]


@pytest.mark.parametrize(
    ("write", "successor", "steps"),
    [
        (DELETION, secret(), [(1, 2)]),
        (DELETION, secret("other"), []),
        (DELETION, secret(kind="Service"), []),
        (DELETION._replace(verb="patch"), secret(), []),
        (DELETION._replace(resource="networkpolicies"), secret(kind="NetworkPolicy"), [(1, 2)]),
    ],
)
def test_an_old_view_is_shown_once_a_deleted_object_has_a_successor(write, successor, steps):
    later = {successor, secret("bystander")}
    plan = schedules.plan([[], [write], [], []], [{secret()}, set(), later, later])
    assert [(each.step, each.last_step) for each in plan if each.fault is Fault.OLD_VIEW] == steps


@pytest.mark.parametrize(
    ("schedule", "name", "words", "misses_step"),
    [
        (Schedule(1, Fault.OUTAGE), "1:outage:step", "restarts afterwards", True),
        (Schedule(1, Fault.OUTAGE, later_steps=1), "1:outage:two-steps", "the next step", True),
        (Schedule(1, Fault.BROKEN_WATCH), "1:broken-watch:step", "410 Gone", True),
        (
            Schedule(1, Fault.BROKEN_WATCH, DELETION),
            "1:broken-watch:delete:secrets:default/key:1",
            "briefly",
            False,
        ),
        (
            Schedule(1, Fault.OLD_VIEW, DELETION, later_steps=2),
            "1:old-view:delete:secrets:default/key:1",
            "After step 3",
            False,
        ),
        (Schedule(1, Fault.CHANGE, change="a=2"), "1:change:a=2", "changed to `a=2`", False),
    ],
)
def test_each_schedule_has_an_id_and_a_sentence(schedule, name, words, misses_step):
    assert (schedule.id, schedule.misses_step) == (name, misses_step)
    assert words in str(schedule)


def test_an_id_is_chosen_as_it_is_before_it_is_read_as_a_pattern():
    plan = [Schedule(1, Fault.CRASH, DELETION._replace(name=name)) for name in ("k*", "key")]
    assert schedules.select(plan, [plan[0].id]) == plan[:1]
    assert schedules.select(plan, []) == plan


def test_each_kind_of_fault_and_trial_has_a_turn_before_any_has_a_second():
    trials = [Schedule(1, Fault.TRIAL, trial=each) for each in ("edit:a", "edit:b", "delete")]
    plan = schedules.plan([[], [DELETION], [DELETION._replace(verb="update")]])
    ordered = schedules.prioritize(trials + plan)
    assert ordered[:2] == trials[::2]
    faults = ordered[2 : ordered.index(trials[1])]
    assert sorted(each.fault for each in faults) == sorted({each.fault for each in plan})
    assert sorted(ordered, key=repr) == sorted(trials + plan, key=repr)
