"""Which differences count as the same."""

from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import Stuck
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import CLAIM, IDENTITY, PODS, Difference, Place
from podling.tools.explore.planning.schedules import Fault, Schedule
from podling.tools.explore.trying.transitions import filter_comparable


def problem(kind, path, change="different"):
    return Problem(1, [Difference(Place(Key(kind, "", "default", "a"), path), change, None, "x")])


def test_a_claim_that_is_terminating_confirms_one_that_was_replaced():
    terminating = problem(CLAIM, ("metadata", "deletionTimestamp"))
    replaced = problem(CLAIM, IDENTITY, "replaced")
    assert terminating.shared_with(replaced)
    assert terminating.title == replaced.title != problem(CLAIM, IDENTITY, "kept").title


def test_all_fields_of_an_outdated_claim_template_share_a_finding():
    template = ("spec", "volumeClaimTemplates", "[0]", "spec")
    mode = problem("StatefulSet", (*template, "volumeMode"))
    assert mode.title == problem("StatefulSet", (*template, "storageClassName")).title
    assert mode.title != problem("StatefulSet", ("spec", "replicas")).title


def test_running_on_old_claims_is_right_although_new_ones_would_not_bind():
    (phase,) = problem(CLAIM, ("status", "phase")).differences
    (ready,) = problem("StatefulSet", ("status", "readyReplicas")).differences
    (template,) = problem("StatefulSet", ("spec", "volumeClaimTemplates", "[0]")).differences
    assert filter_comparable([phase._replace(expected="Pending"), ready, template]) == [template]
    ready = ready._replace(expected=3)
    assert filter_comparable([ready, template]) == [ready, template]


def test_old_pods_may_stay_ready_although_new_ones_would_not_start():
    (ready,) = problem("Deployment", ("status", "readyReplicas")).differences
    (phase,) = problem("Site", ("status", "phase")).differences
    (template,) = problem("Deployment", ("spec", "template")).differences
    assert filter_comparable([ready, phase, template]) == [template]


def test_a_missing_secret_is_one_finding_whether_or_not_it_had_a_predecessor():
    first = problem("Secret", (), "missing")
    assert first.title == Problem(4, [first.differences[0]._replace(has_existed=True)]).title


def test_only_what_a_repeat_has_in_the_same_step_is_shared():
    size = problem("Site", ("spec", "size"))
    phase = problem("Site", ("status", "phase"))
    both = Problem(1, size.differences + phase.differences, Stuck("it exits"))
    assert both.shared_with(size) == size
    assert size.shared_with(phase) is None
    assert size.shared_with(Problem(2, size.differences)) is None


def test_being_stuck_is_shared_only_if_it_is_in_the_same_way():
    exits = Problem(1, stuck=Stuck("it exits", "once"))
    assert exits.shared_with(Problem(1, stuck=Stuck("it exits", "again"))) == exits
    assert exits.shared_with(Problem(1, stuck=Stuck("it loops"))) is None
    assert exits.shared_with(Problem(1)) is None
    assert exits.title == "it exits"


def test_problems_have_one_cause_if_the_symptom_and_the_kind_of_fault_are_alike():
    size = problem("Site", ("spec", "size"))
    crash = Schedule(1, Fault.CRASH)
    assert size.cause(crash) == size.cause(Schedule(2, Fault.RESTART))
    causes = [
        size.cause(crash),
        size.cause(Schedule(1, Fault.OUTAGE)),
        size.cause(Schedule(1, Fault.OLD_VIEW)),
        size.cause(Schedule(2, Fault.OLD_VIEW)),
        size.cause(Schedule(1, Fault.CHANGE, change="spec.size=1")),
        Problem(1, size.differences, is_unrepeated=True).cause(crash),
        problem("Site", ("spec", "host")).cause(crash),
        Problem(1, stuck=Stuck("it exits")).cause(crash),
        Problem(1, stuck=Stuck("it loops")).cause(crash),
    ]
    assert len(set(causes)) == len(causes)


def test_the_most_telling_differences_come_first():
    ranked = [
        problem(CLAIM, IDENTITY, "replaced"),
        problem("Service", (), "missing"),
        problem("StatefulSet", ("spec", "volumeClaimTemplates", "[0]")),
        problem("Deployment", PODS, "replaced"),
        problem("Site", ("status", "phase")),
        problem("Site", ("metadata", "labels", "a")),
        problem("Site", ("metadata", "annotations", "a")),
        problem("Site", ("status", "message")),
        problem("Deployment", PODS, "kept"),
    ]
    differences = [each.differences[0] for each in ranked]
    whole = Problem(1, differences[::-1])
    assert [each for each, _ in whole.ranked()] == differences
    assert whole.loses_data
    assert not Problem(1, differences[1:]).loses_data


def test_a_missing_owner_stands_for_its_objects_unless_they_held_data():
    (site,) = problem("Site", (), "missing").differences
    service, claim = (
        problem(kind, (), "missing").differences[0]._replace(owners={("Site", "a")})
        for kind in ("Service", CLAIM)
    )
    lost = claim._replace(has_existed=True)
    assert Problem(1, [site, service, claim, lost]).ranked() == [(lost, 0), (site, 2)]
