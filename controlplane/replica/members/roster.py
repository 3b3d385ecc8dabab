"""One replica's view of the membership: the applied one, and the one already in force.

A membership change is in force as soon as it is in the log (Raft paper, section 6), but may be
rolled back until it is committed. So the replica talks to the members of both lists, and tells no
member that it was removed until that is certain.
"""

from collections.abc import Callable, Mapping

from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.replica.members.membership import Member, Membership, membership_of

#: Called with the members whenever a change of them was applied.
OnMembership = Callable[[Membership], None]


class Roster:
    """Keeps the newest membership and notifies subscribers."""

    def __init__(self, member_id: int, first: Mapping[int, Member]) -> None:
        self._member_id = member_id
        self._first = Membership(first)
        self.configuration = Configuration()
        """The configuration as of the last applied entry, on which the next change is based."""
        self.membership = self._first
        """The applied membership, with the members' names and addresses."""
        self._reached: Mapping[int, Member] = first
        self._subscribers: list[OnMembership] = []

    @property
    def removed(self) -> bool:
        """Whether this replica was removed."""
        return self._member_id in self.membership.removed

    @property
    def learner(self) -> bool:
        """Whether this replica has no vote."""
        members = self.membership.members
        me = members.get(self._member_id) or self._first.members.get(self._member_id)
        return me is not None and me.learner

    def subscribe(self, callback: OnMembership) -> None:
        """Call `callback` on the event loop after each applied membership change."""
        self._subscribers.append(callback)

    def begin(self, configuration: Configuration) -> None:
        """Set the committed configuration that was found at startup."""
        self.configuration = configuration
        self.membership = self._membership_of(configuration)

    def applied(self, configuration: Configuration) -> None:
        """Record the configuration of an applied change, or of a leader's snapshot.

        One that is older than the known one is ignored; it comes up when a restart replays the log.
        """
        before, membership = self.membership, self._membership_of(configuration)
        if membership.version < before.version:
            return
        self.configuration, self.membership = configuration, membership
        if membership != before:
            for callback in list(self._subscribers):
                callback(membership)

    def reached(self, in_force: Configuration) -> Mapping[int, Member]:
        """Return the members to send to and accept calls from, including this replica."""
        members = dict(self.membership.members) | dict(self._membership_of(in_force).members)
        for number in in_force.members - members.keys():
            # An outgoing voter of a joint configuration is no longer a listed member, but still
            # votes.
            if number in self._reached:
                members[number] = self._reached[number]
        if self._member_id not in members and not self.removed:
            # This member is joining, and learns who the members are from its configured peers.
            members = dict(self._first.members) | members
        self._reached = members
        return members

    def newest(self, in_force: Configuration) -> Membership:
        """The newest membership known, committed or not."""
        return max(self.membership, self._membership_of(in_force), key=lambda each: each.version)

    def _membership_of(self, configuration: Configuration) -> Membership:
        if not configuration.members:
            return Membership()
        return membership_of(configuration, self._first)
