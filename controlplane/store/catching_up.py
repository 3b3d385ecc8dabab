"""A member that has just started knows the past: what is on its disk, as far as it knows that this
was committed. So it serves no client before it has taken part in the cluster (etcd: readyNotify).

Learners as well as voters catch up with the leader; without a quorum there is none, and they wait.
"""

import asyncio
import logging

from podling.controlplane.replica import errors as replica_errors
from podling.controlplane.replica.replica import Replica

log = logging.getLogger(__name__)

FIRST_ATTEMPT = 2.0
"""Seconds after which it is logged what is missing; each attempt takes twice as long as the last,
since on an overloaded machine an answer may."""


class CatchingUp:
    """One member's, once; any number may wait for it."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._turn = asyncio.Lock()
        self._done = False
        self._logged = ""
        self._patience = FIRST_ATTEMPT

    async def wait(self) -> bool:
        """Return when all is applied here that was committed when this was first called.

        However long that takes; False if the member stops before.
        """
        async with self._turn:
            try:
                while not self._done:
                    self._done = await self._attempt()
            except replica_errors.ReplicaStopped:
                return False
            return True

    async def _attempt(self) -> bool:
        try:
            await self._replica.catch_up(timeout=self._patience)
        except replica_errors.NoLeader:
            if (missing := self._missing()) != self._logged:
                log.warning("clients are not served yet: %s", missing)
                self._logged = missing
            self._patience *= 2
            return False
        return True

    def _missing(self) -> str:
        """What this member waits for."""
        if self._replica.leader:
            return "this member has not caught up with the leader"
        others = self._replica.membership.members.keys() - {self._replica.member_id}
        connected = self._replica.status().connected & others
        return (
            f"there is no leader, and {len(connected)} of {len(others)} other members are connected"
        )
