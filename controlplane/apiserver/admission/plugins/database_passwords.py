"""Has a project's PostgreSQL set its own password, if the claim with its data asks for that.

The image reads POSTGRES_PASSWORD only for an empty volume. The hook is added to pods and not to
templates, so a pod of an earlier revision gets it too, and restores that revision's password,
whether a command, the cluster or kubectl goes back.
"""

from collections.abc import Awaitable, Callable

from podling.controlplane.apiserver.admission.attributes import CREATE, Admission
from podling.controlplane.apiserver.admission.listers import Existing
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.project_labels import SETS_PASSWORD, WRITES


class DatabasePasswords:
    applies_to = (kinds.POD,)
    operations = (CREATE,)

    def __init__(self, claims: Existing, catch_up: Callable[[], Awaitable[None]]) -> None:
        self._claims = claims
        self._catch_up = catch_up

    async def mutate(self, admission: Admission) -> None:
        pod = admission.obj or {}
        if not any(each.startswith(WRITES) for each in meta.labels(pod)):
            return
        from podling.kube.objects.postgres_containers import SET_PASSWORD, candidates, has_data

        await self._catch_up()
        for name, path in candidates(pod):
            claim = await self._claims.find(name, admission.namespace) or {}
            if meta.annotations(claim).get(SETS_PASSWORD) == "true" and has_data(claim, path):
                hooks = pod["spec"]["containers"][0].setdefault("lifecycle", {})
                hooks.setdefault("postStart", {"exec": {"command": ["sh", "-c", SET_PASSWORD]}})
