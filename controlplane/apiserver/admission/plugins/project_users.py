"""The admission plugins that hold the users of projects to the rules in `project_limits`.

Those are imported at the first request of such a user. Nobody else is affected.
"""

from collections.abc import Awaitable, Callable
from functools import cached_property
from typing import TYPE_CHECKING

from podling.controlplane.apiserver.admission.attributes import CONNECT, CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta, project_users

if TYPE_CHECKING:
    from podling.controlplane.apiserver.admission.project_limits.judge import Judge


class _Plugin:
    def __init__(
        self, existing: Callable[[Kind], Existing], catch_up: Callable[[], Awaitable[None]]
    ) -> None:
        self._parts = existing, catch_up

    @cached_property
    def _judge(self) -> Judge:
        from podling.controlplane.apiserver.admission.project_limits.judge import Judge

        return Judge(*self._parts)


class ProjectWrites(_Plugin):
    """Their Role lets them write no other kind that could reach beyond its namespace."""

    applies_to = (
        *(kinds.DEPLOYMENT, kinds.JOB, kinds.CRON_JOB),
        *(kinds.SERVICE, kinds.INGRESS, kinds.PERSISTENT_VOLUME_CLAIM),
        *(kinds.CONFIG_MAP, kinds.SECRET),
    )
    operations = (CREATE, UPDATE)

    async def mutate(self, admission: Admission) -> None:
        if project_users.is_one(admission.user.name):
            await self._judge.prepare(admission)

    async def validate(self, admission: Admission) -> None:
        if project_users.is_one(admission.user.name):
            await self._judge.check_write(admission)


class ProjectPods(_Plugin):
    """Controllers create the pods, so what an administrator allows is looked up for each one."""

    applies_to = (kinds.POD,)
    operations = (CREATE,)

    async def mutate(self, admission: Admission) -> None:
        if project_users.CONFINED in meta.annotations(admission.obj or {}):
            await self._judge.note_machine_ports(admission)


class ProjectConnections(_Plugin):
    applies_to = (kinds.POD,)
    operations = (CONNECT,)

    async def validate(self, admission: Admission) -> None:
        if project_users.is_one(admission.user.name):
            await self._judge.check_connection(admission)
