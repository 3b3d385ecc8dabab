"""Makes a member that has joined or rejoined as a learner a voter."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import MemberNotLearner, ReplicaError

log = logging.getLogger(__name__)

RETRY = 0.25


async def become_voter(config: ReplicaConfig, promote: Callable[[int], Awaitable[object]]) -> None:
    """Ask for this member's promotion until it votes. The leader refuses while it is behind."""
    while True:
        try:
            await promote(config.member_id)
        except MemberNotLearner:
            return
        except ReplicaError as error:
            log.debug("%s is not promoted yet: %s", config.name, error)
            await asyncio.sleep(RETRY)
        else:
            log.warning("%s has caught up, and votes from now on", config.name)
            return
