"""Which differences count as the same."""

from podling.explore.fields import Key
from podling.explore.problems import Problem
from podling.explore.states import CLAIM, IDENTITY, Difference, Place
from podling.explore.transitions import comparable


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
    assert comparable([phase._replace(expected="Pending"), ready, template]) == [template]
    ready = ready._replace(expected=3)
    assert comparable([ready, template]) == [ready, template]


def test_old_pods_may_stay_ready_although_new_ones_would_not_start():
    (ready,) = problem("Deployment", ("status", "readyReplicas")).differences
    (phase,) = problem("Site", ("status", "phase")).differences
    (template,) = problem("Deployment", ("spec", "template")).differences
    assert comparable([ready, phase, template]) == [template]


def test_a_missing_secret_is_one_finding_whether_or_not_it_had_a_predecessor():
    first = problem("Secret", (), "missing")
    assert first.title == Problem(4, [first.differences[0]._replace(has_existed=True)]).title
