"""How long leases have left. The leader alone knows: it is the one that lets them expire.

A member that follows counts from when it applied a grant or renewal. That may have been long after
the leader did, if it was away, and a new leader gives every lease its full time again. So it asks
the leader (etcd: server/lease/leasehttp), which answers when it has confirmed that it leads.
"""

import asyncio
import struct

from podling.controlplane.replica.replica import Replica
from podling.controlplane.replica.transport import QueryFailed, Transport
from podling.controlplane.store import errors
from podling.controlplane.store.machine.state_machine import StoreStateMachine
from podling.controlplane.store.proposer import Proposer

MARK = b"\0"
"""Begins a question about a lease. No protobuf message begins so: a member of an older program,
which serves checksums only, refuses it."""
_NUMBER = struct.Struct("<q")
"""The queried lease, and the seconds that it has left."""
RETRY_INTERVAL = 0.05
"""Seconds until the leader is queried again, or the next one."""
GONE = -1
"""Seconds left of a lease that does not exist."""


class LeaseTimes:
    """One member's."""

    def __init__(
        self,
        replica: Replica,
        machine: StoreStateMachine,
        proposer: Proposer,
        transport: Transport,
        *,
        timeout: float,
    ) -> None:
        """`timeout` bounds the search for a leader that answers, in seconds."""
        self._replica = replica
        self._machine = machine
        self._proposer = proposer
        self._transport = transport
        self._timeout = timeout

    async def remaining(self, lease_id: int) -> int:
        """Whole seconds that a lease has left, `GONE` if it does not exist.

        To be called after a linearizable read. Raises Timeout and Stopped.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + self._timeout
        while not self._replica.leads:
            try:
                return await self._query_leader(lease_id, deadline - now())
            except QueryFailed as error:
                if now() + RETRY_INTERVAL >= deadline:
                    raise errors.Timeout from error
            await asyncio.sleep(RETRY_INTERVAL)
        return self._own(lease_id)

    async def answer(self, question: bytes) -> bytes:
        """Answer a peer's query. Raises QueryFailed if this member does not lead."""
        try:
            (lease_id,) = _NUMBER.unpack(question.removeprefix(MARK))
            await self._proposer.linearize()
        except (errors.StoreError, struct.error) as error:
            raise QueryFailed(str(error)) from error
        if not self._replica.leads:
            raise QueryFailed("this member does not lead")
        return _NUMBER.pack(self._own(lease_id))

    async def _query_leader(self, lease_id: int, timeout: float) -> int:
        request = MARK + _NUMBER.pack(lease_id)
        answer = await self._transport.query(self._replica.leader, request, timeout)
        try:
            (seconds,) = _NUMBER.unpack(answer)
        except struct.error as error:
            raise QueryFailed(str(error)) from error
        return int(seconds)

    def _own(self, lease_id: int) -> int:
        try:
            return self._machine.leases.remaining(lease_id, self._machine.now())
        except errors.LeaseNotFound:
            return GONE
