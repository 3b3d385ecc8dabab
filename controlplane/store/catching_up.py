"""Keeps a restarted member from serving stale reads until it has caught up (etcd: readyNotify).

A member that has just started knows only what its disk shows as committed. So both learners and
voters serve no client until they have caught up with the leader. Without a quorum there is no
leader, and they wait.
"""

import asyncio
import logging

from podling.controlplane.replica import errors as replica_errors
from podling.controlplane.replica.replica import Replica

log = logging.getLogger(__name__)

FIRST_ATTEMPT = 2.0
"""Seconds until the first attempt times out and logs what is missing. Each further attempt waits
twice as long, since an overloaded machine may respond slowly.
"""


class CatchingUp:
    """Catches one member up with the leader once after startup. Any number of callers may wait for
    it.
    """

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._turn = asyncio.Lock()
        self._done = False
        self._logged = ""
        self._patience = FIRST_ATTEMPT

    async def wait(self) -> bool:
        """Wait until this member has applied everything that was committed before the first call.

        There is no timeout. Returns False if the member stops first.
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
        """Describe what this member is waiting for, for the log."""
        if self._replica.leader:
            return "this member has not caught up with the leader"
        others = self._replica.membership.members.keys() - {self._replica.member_id}
        connected = self._replica.status().connected & others
        return (
            f"there is no leader, and {len(connected)} of {len(others)} other members are connected"
        )
