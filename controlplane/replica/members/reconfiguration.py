"""etcd's strict reconfiguration check, which refuses membership changes that risk the quorum. Pure.

The checks consider which members were ever started (one that was added and never seen cannot vote),
and which are connected to the member that receives the request. etcd requires five seconds of
connection; here being connected is enough. Source: etcd, server/etcdserver (mayAddMember,
mayRemoveMember, mayPromoteMember) and membership/cluster.go (IsReadyToAddVotingMember, ...).
"""

from collections.abc import Iterable

from podling.controlplane.raft.quorum import majority
from podling.controlplane.replica.errors import NotEnoughStarted, UnhealthyCluster
from podling.controlplane.replica.members.membership import Member, Membership


def check_add(membership: Membership, added: Member, me: int, connected: frozenset[int]) -> None:
    """Check that a member can be added safely. Raises NotEnoughStarted or UnhealthyCluster."""
    voters = [membership.members[number] for number in membership.voters]
    started = sum(each.started for each in voters)
    # A single member may always get a second one: that is how a lost cluster is built up again.
    alone = len(voters) == 1 and started == 1
    if not added.learner and not alone and started < majority(len(voters) + 1):
        raise NotEnoughStarted(
            f"{started} of {len(voters)} voting members have been started: adding one that is not "
            "started would leave no quorum. Start the others first"
        )
    away = membership.voters - connected - {me}
    if away:
        raise UnhealthyCluster(
            f"{_names(membership, away)} not connected: start or remove them before adding a member"
        )


def check_remove(membership: Membership, removed: int, me: int, connected: frozenset[int]) -> None:
    """Check that a member can be removed safely. Raises NotEnoughStarted or UnhealthyCluster."""
    if removed not in membership.voters:
        return
    left = [membership.members[number] for number in membership.voters - {removed}]
    started = sum(each.started for each in left)
    if started < majority(len(left)):
        raise NotEnoughStarted(
            f"without member {removed:x} there would be {len(left)} voting members, {started} of "
            "them started, which is no quorum"
        )
    active = membership.voters & (connected | {me})
    if removed in active and len(active) - 1 < majority(len(left)):
        raise UnhealthyCluster(
            f"without member {removed:x}, {len(active) - 1} of {len(left)} voting members would be "
            f"connected, no majority: {_names(membership, membership.voters - active)} away"
        )


def check_promote(membership: Membership, promoted: int) -> None:
    """Check that a learner can be promoted safely. Raises NotEnoughStarted."""
    voters = membership.voters - {promoted}
    started = 1 + sum(membership.members[number].started for number in voters)
    if started < majority(len(voters) + 1):
        raise NotEnoughStarted(
            f"with member {promoted:x}, {started} of {len(voters) + 1} voting members would be "
            "started, no majority. Start the others first"
        )


def _names(membership: Membership, numbers: Iterable[int]) -> str:
    shown = [membership.members[number].name or f"{number:x}" for number in sorted(numbers)]
    return ", ".join(shown) + (" are" if len(shown) > 1 else " is")
