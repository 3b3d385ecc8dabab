"""Alarms, with which a member reports a problem with itself (etcd: server/etcdserver/api/v3alarm).

They are replicated, so that all members start refusing commands at the same log entry. They stay
until an operator disarms them:

    NOSPACE   a member is over its quota: commands that add data are refused
    CORRUPT   a member's keys differ from the leader's: all writes are refused
"""

from collections.abc import Iterable

from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.requests import Alarm, AlarmAction, AlarmRequest, AlarmType

_ALL_BUT_RENEWALS = (
    rq.PutRequest,
    rq.DeleteRangeRequest,
    rq.TxnRequest,
    rq.CompactionRequest,
    rq.LeaseGrantRequest,
    rq.LeaseRevokeRequest,
    rq.LeaseExpireRequest,
)


class Alarms:
    """The set of active alarms, each with the member that raised it."""

    def __init__(self, raised: Iterable[Alarm] = ()) -> None:
        self._raised = dict.fromkeys(raised)

    def __len__(self) -> int:
        return len(self._raised)

    def __contains__(self, alarm: object) -> bool:
        return alarm in self._raised

    def listed(self, kind: AlarmType = AlarmType.NONE) -> list[Alarm]:
        """Return the alarms of one type, or all for NONE, sorted by type and member."""
        return sorted(
            (each for each in self._raised if kind in (AlarmType.NONE, each.type)),
            key=lambda each: (each.type, each.member_id),
        )

    def change(self, request: AlarmRequest) -> list[Alarm]:
        """Activate or deactivate an alarm, and return the alarms affected, even one that was
        already active.
        """
        alarm = Alarm(request.member_id, request.type)
        if request.action == AlarmAction.ACTIVATE:
            if alarm.type == AlarmType.NONE:
                return []
            self._raised[alarm] = None
            return [alarm]
        if alarm not in self._raised:
            return []
        del self._raised[alarm]
        return [alarm]

    def check(self, request: object) -> None:
        """Raise Corrupt or NoSpace if an active alarm forbids this command."""
        kinds = {each.type for each in self._raised}
        if AlarmType.CORRUPT in kinds and isinstance(request, _ALL_BUT_RENEWALS):
            raise errors.Corrupt
        if AlarmType.NOSPACE in kinds and adds(request):
            raise errors.NoSpace


def adds(request: object) -> bool:
    """Whether the command can permanently add data to the store."""
    if isinstance(request, rq.TxnRequest):
        return rq.has_puts(request)
    return isinstance(request, rq.PutRequest | rq.LeaseGrantRequest)
