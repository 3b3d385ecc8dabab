"""What a machine makes of a stored roster that differs from its own copy."""

from dataclasses import replace

import pytest

from podling.cluster.machines.roster import Machine, Roster

FIRST = Machine("a", "192.0.2.1", "a", member_id=1)
SECOND = Machine("b", "192.0.2.2", "b", member_id=2)
ALONE = Roster(1, (FIRST,))
BOTH = ALONE.with_machine(SECOND).with_backups("b", scheduled=True)
JOINING = ALONE.with_machine(replace(SECOND, member_id=0))
WITH_NODE = ALONE.with_machine(replace(SECOND, member_id=0, role="node"))
REMOVED = BOTH.revoking("b")


@pytest.mark.parametrize(
    ("before", "after"),
    [(ALONE, BOTH), (ALONE, WITH_NODE), (JOINING, BOTH), (BOTH, REMOVED), (ALONE, REMOVED)],
)
def test_joins_and_removals_are_adopted_and_never_undone(before, after):
    assert before.merged(after, has_stores=True) == after
    kept = after.merged(before, has_stores=True)
    assert (kept.machines, kept.revoked) == (after.machines, after.revoked)


def test_a_replica_that_the_store_refused_is_forgotten():
    assert JOINING.merged(ALONE, has_stores=True) == ALONE
    assert JOINING.merged(ALONE, has_stores=False) == JOINING


def test_a_dismissed_warning_about_lost_backups_does_not_return():
    assert REMOVED.merged(BOTH, has_stores=True).has_lost_backups
    dismissed = REMOVED.with_backups("a", scheduled=False)
    assert dismissed.merged(BOTH, has_stores=True) == dismissed


def test_the_roster_of_another_cluster_admits_nobody():
    assert ALONE.merged(replace(BOTH, cluster_id=2), has_stores=True) == ALONE
