"""Lets nodes read all pods, for as long as a feature needs their `PodDirectory`."""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Sequence

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.informer import Informer
from podling.kube.objects.errors import AlreadyExists, ApiError, NotFound
from podling.kube.objects.meta import Object
from podling.proxy.routes.context import RoutesContext

log = logging.getLogger(__name__)

ROLE = "podling:pod-directory"
_RBAC = "rbac.authorization.k8s.io"


class PodGrant(LoopComponent):
    """The controller that keeps the ClusterRoleBinding `podling:OWNER` while `needed()` is true.

    `needed` is asked again whenever one of `inputs` has changed.
    """

    def __init__(
        self,
        context: RoutesContext,
        owner: str,
        inputs: Sequence[Informer],
        needed: Callable[[], bool],
    ) -> None:
        self.name = f"{owner}-grant"
        self._context = context
        self._binding = f"podling:{owner}"
        self._bindings = context.informers.informer(kinds.CLUSTER_ROLE_BINDING)
        self._inputs = (*inputs, self._bindings)
        self._needed = needed
        super().__init__()

    async def _run(self) -> None:
        changed, backoff = asyncio.Event(), self._context.backoff()
        with contextlib.ExitStack() as subscriptions:
            for informer in self._inputs:
                subscriptions.callback(informer.subscribe(lambda _: changed.set(), existing=False))
                await informer.wait_synced()
            while True:
                changed.clear()
                try:
                    await self._apply()
                except (ApiError, TransportError) as error:
                    self._report(error)
                    await asyncio.sleep(backoff.next())
                else:
                    backoff.reset()
                    await changed.wait()

    def _report(self, error: Exception) -> None:
        text = f"cannot write the ClusterRoleBinding {self._binding}, which nodes need: {error}"
        log.warning("%s", text)
        if isinstance(error, ApiError):  # A webhook or an admission policy may have refused it.
            self._context.events.event(_binding(self._binding), WARNING, "FailedGrant", text)

    async def _apply(self) -> None:
        client, kind = self._context.client, kinds.CLUSTER_ROLE_BINDING
        needed, exists = self._needed(), bool(self._bindings.resource_version(self._binding))
        with contextlib.suppress(AlreadyExists, NotFound):  # The informer lags behind.
            if needed and not exists:
                await client.create(kind, _binding(self._binding))
            elif exists and not needed:
                await client.delete(kind, self._binding)


def _binding(name: str) -> Object:
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": ROLE},
        "subjects": [{"apiGroup": _RBAC, "kind": "Group", "name": "system:nodes"}],
    }
