"""Ends an open request of a project's user when that user's token is revoked or has expired.

Other users' requests go on, as in Kubernetes: a token of OIDC may last only minutes, and its client
cannot renew it during a command.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors, project_users

CHECK_SECONDS: Final = 2.0
"""The time between two checks of an open request's token."""


def applies_to(user: User) -> bool:
    return project_users.is_one(user.name)


async def while_valid[T](work: Awaitable[T], authenticate: Callable[[], Awaitable[object]]) -> T:
    """Return the result of `work`, unless `authenticate` raises ApiError before it is done.

    In that case, `work` is canceled, and errors.Unauthorized is raised.
    """
    deadline = asyncio.timeout(None)

    async def check() -> None:
        try:
            while True:
                await asyncio.sleep(CHECK_SECONDS)
                await authenticate()
        except errors.ApiError:
            deadline.reschedule(0)

    try:
        async with TaskSet("revocation") as tasks, deadline:
            checking = tasks.spawn(check(), name="check")
            try:
                return await work
            finally:
                checking.cancel()
    except TimeoutError:
        if deadline.expired():
            raise errors.Unauthorized() from None
        raise
