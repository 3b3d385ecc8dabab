"""Sends the store's writes through the replicated log, and makes its reads linearizable."""

import asyncio
from typing import Any

from podling.controlplane.replica import errors as replica_errors
from podling.controlplane.replica.replica import Replica
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.auth_requests import Identity
from podling.controlplane.store.config import StoreConfig
from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.commands import OnBehalf
from podling.controlplane.store.machine.state_machine import StoreStateMachine

CAPABLE_TIMEOUT = 1.0
"""Seconds that a command waits for all members to understand it."""
LARGE_BYTES = 32 << 10
SNAPSHOT_WAIT = 2.0
"""Seconds that a large command waits for an overdue snapshot, which frees the log's memory."""


_ERRORS: dict[type[replica_errors.ReplicaError], type[errors.StoreError]] = {
    replica_errors.NoLeader: errors.NoLeader,
    replica_errors.TooManyProposals: errors.TooManyRequests,
    replica_errors.ProposalTooLarge: errors.RequestTooLarge,
    replica_errors.ProposalTimeout: errors.Timeout,
    replica_errors.ReplicaStopped: errors.Stopped,
    replica_errors.NotForLearners: errors.NotForLearners,
}


def refusal_of(error: replica_errors.ReplicaError) -> errors.StoreError:
    """Convert an error of the replica into the store error that clients see."""
    return _ERRORS.get(type(error), errors.Timeout)()


class Proposer:
    """Proposes commands and waits for read indexes on behalf of all parts of one store."""

    def __init__(self, config: StoreConfig, replica: Replica, machine: StoreStateMachine) -> None:
        self._config = config
        self._replica = replica
        self._machine = machine
        self._reads = 0

    async def propose(self, request: commands.Command, user: Identity | None = None) -> Any:
        """Replicate `request`, and return its response or raise its error.

        Raises RequestTooLarge, NotCapable, TooManyRequests, NoLeader or Stopped if nothing was
        proposed, Timeout if the outcome is unknown, or the error with which the state machine
        refused it.
        """
        command = commands.encode(request)
        if len(command) > self._config.max_request_bytes:
            raise errors.RequestTooLarge
        if user is not None:
            # The client cannot shorten its identity, so that does not count toward the size limit.
            command = commands.encode(OnBehalf(user, request))
        if commands.version_of(command) > self._machine.cluster_version:
            await self._capable(commands.version_of(command))
        try:
            if len(command) > LARGE_BYTES:
                await self._let_snapshot_finish()
            if self._replica.unapplied > self._config.max_unapplied:
                raise errors.TooManyRequests
            result = await self._replica.propose(
                command,
                timeout=self._config.request_timeout,
                patient=isinstance(request, rq.TxnRequest) and request.patient,
            )
        except replica_errors.ReplicaError as error:
            raise refusal_of(error) from error
        if isinstance(result, errors.StoreError):
            raise result
        return result

    async def _let_snapshot_finish(self) -> None:
        now = asyncio.get_running_loop().time
        deadline = now() + SNAPSHOT_WAIT
        while self._replica.snapshot_overdue:
            if now() >= deadline:
                return
            await asyncio.sleep(SNAPSHOT_WAIT / 40)

    async def _capable(self, version: int) -> None:
        """Wait briefly for the cluster to upgrade to command `version`, as a new cluster soon does.

        Raises NotCapable if a member is known not to understand it, or does not connect in time.
        """
        now = asyncio.get_running_loop().time
        deadline = now() + CAPABLE_TIMEOUT
        while self._machine.cluster_version < version:
            if now() >= deadline or 0 < self._replica.common_command_version() < version:
                raise errors.NotCapable
            await asyncio.sleep(CAPABLE_TIMEOUT / 100)

    async def linearize(self) -> None:
        """Wait until this member knows everything that was committed when this was called.

        Raises NoLeader, Stopped, and TooManyRequests.
        """
        if self._reads >= self._config.max_reads:
            raise errors.TooManyRequests
        self._reads += 1
        try:
            await self._replica.read_index(timeout=self._config.request_timeout)
        except replica_errors.ReplicaError as error:
            raise refusal_of(error) from error
        finally:
            self._reads -= 1

    @property
    def applied_index(self) -> int:
        """The last entry of the log that this member has applied. Raises Stopped."""
        try:
            return self._replica.applied_index
        except replica_errors.ReplicaError as error:
            raise refusal_of(error) from error
