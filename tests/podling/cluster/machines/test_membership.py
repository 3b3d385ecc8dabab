"""What a starting machine concludes from the answers of the replicas."""

import pytest

from podling.cluster.machines import membership
from podling.cluster.machines.roster import Machine, Roster
from podling.cluster.state.cluster_file import MachineEntry

OURS, RESTORED = {"cluster_id": 1}, {"cluster_id": 2, "removed_from": 2}
EARLIER_RELEASE = {"removed_from": 0}


def conclusion(role, *hellos):
    others = [Machine(f"vm{n}", f"192.0.2.{n}", f"uid{n}") for n in (1, 2)]
    me = MachineEntry("vm3", "192.0.2.3", "uid3", joined=True)
    known = Roster(1, (*others, Machine(me.name, me.address, me.uid, role)))
    return membership.exclusion(known, me, zip(others, hellos, strict=False))


@pytest.mark.parametrize("hellos", [(), (OURS,), (EARLIER_RELEASE,), (RESTORED, OURS)])
def test_a_machine_starts_unless_it_is_told_otherwise(hellos):
    assert conclusion("node", *hellos) == ""


def test_a_removed_machine_is_told_so():
    assert "vm3 was removed" in conclusion("node", {"removed_from": 1})


def test_a_node_that_finds_only_a_restored_cluster_is_told_to_join_it():
    assert "after a restore" in conclusion("node", RESTORED)


def test_a_replica_gives_up_only_when_no_quorum_can_form_and_then_saves_its_objects():
    assert conclusion("both", RESTORED) == ""
    assert "podling backup FILE" in conclusion("both", RESTORED, RESTORED)
