"""Invariants of alarms: nothing is added under NOSPACE, and no healthy member is marked CORRUPT."""

from podling.controlplane.store import requests as rq
from podling.controlplane.store.errors import NoSpace
from podling.controlplane.store.requests import Alarm, AlarmAction, AlarmType
from podling.tools.simulate.store.committed_history import Committed
from podling.tools.simulate.traces import Trace


class AlarmInvariants:
    """Checks the alarm invariants against each committed command when it is first applied."""

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._raised: set[Alarm] = set()

    def applied(self, command: Committed) -> None:
        request, result = command.request, command.result
        if isinstance(request, rq.AlarmRequest) and not command.refused:
            self._change(request)
        elif self._raised and _adds(request) and not command.refused:
            self._trace.fail(
                "no data is added under NOSPACE", f"{request} was applied despite an alarm"
            )
        elif isinstance(result, NoSpace) and not (self._raised and _adds(request)):
            self._trace.fail(
                "NOSPACE only rejects writes that add data",
                f"{request} was refused, alarms: {self._raised}",
            )

    def _change(self, request: rq.AlarmRequest) -> None:
        alarm = Alarm(request.member_id, request.type)
        self._trace.note("alarm", f"{request.action.name} {alarm}")
        if request.action != AlarmAction.ACTIVATE:
            self._raised.discard(alarm)
            return
        self._raised.add(alarm)
        if alarm.type is AlarmType.CORRUPT:
            self._trace.fail(
                "members are equal", f"member {alarm.member_id} was reported as corrupt"
            )


def _adds(request: object) -> bool:
    """Return whether `request` may permanently grow the store."""
    if isinstance(request, rq.TxnRequest):
        return any(_adds(each) for each in (*request.success, *request.failure))
    return isinstance(request, rq.PutRequest | rq.LeaseGrantRequest)
