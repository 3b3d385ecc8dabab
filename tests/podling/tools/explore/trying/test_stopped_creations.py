"""A changed object is compared only with as much as the creation of a new one has reached."""

import pytest

from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import CLAIM, Difference, Place
from podling.tools.explore.trying.transitions import filter_comparable, matters

PATHS = [("spec", "volumeClaimTemplates", "[0]"), ("spec", "replicas"), ("status", "a"), ()]


def difference(kind, path, expected=None):
    return Difference(Place(Key(kind, "", "default", "a"), path), "different", expected, "other")


@pytest.mark.parametrize(
    ("kind", "field", "expected", "count"),
    [
        (CLAIM, "phase", "Pending", 1),
        (CLAIM, "phase", "Bound", 5),
        ("Site", "phase", "Pending", 5),
        ("Deployment", "readyReplicas", None, 2),
        ("DaemonSet", "numberReady", 0, 2),
        ("Deployment", "readyReplicas", 3, 5),
    ],
)
def test_a_pending_claim_or_pod_excuses_only_what_follows_from_it(kind, field, expected, count):
    found = [difference("StatefulSet", path) for path in PATHS]
    found.append(difference(kind, ("status", field), expected))
    assert filter_comparable(found) == found[:count]


def test_a_status_is_not_judged_if_that_of_the_old_spec_is_unknown():
    assert not matters(difference("Site", ("status", "a"), "new"), None)
    assert matters(difference("Site", ("spec", "a"), "new"), None)
