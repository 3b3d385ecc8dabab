"""Pod garbage collection for finished pods: above a threshold, the oldest are deleted.

Source: the page "Pod Lifecycle", section "Garbage collection of Pods"; pkg/controller/podgc.
"""

from contextlib import suppress

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.meta import Object

FINISHED_INDEX, FINISHED = "controllers/finished", "finished"
SETTLE_SECONDS = 0.5
"""Seconds to wait for more pods to finish before counting them."""


def by_end(pod: Object) -> list[str]:
    """Index all finished pods under the one value FINISHED (FINISHED_INDEX)."""
    return [FINISHED] if pod_state.is_finished(pod) else []


class FinishedPodsController(KeyController):
    """Deletes the oldest finished pods when there are too many. Its only key is FINISHED."""

    name = "pod-gc-finished"

    def __init__(self, context: ControllerContext, threshold: int) -> None:
        """`threshold` is the number of finished pods to keep; 0 keeps all."""
        super().__init__(context)
        self._client = context.client
        self._threshold = threshold
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(FINISHED_INDEX, by_end)

    async def _subscribe(self) -> None:
        await self._subscriptions.relate(self._pods, by_end, self._count_soon)

    def _count_soon(self, key: str) -> None:
        self._reconciler.enqueue_soon(key, SETTLE_SECONDS)

    async def _reconcile(self, key: str) -> Result:
        count = self._pods.count_by_index(FINISHED_INDEX, key)
        if not 0 < self._threshold < count:
            return DONE
        pods = sorted(self._pods.by_index(FINISHED_INDEX, key), key=_rank)
        for pod in pods[: count - self._threshold]:
            with suppress(NotFound, Conflict):
                await self._client.delete(
                    kinds.POD,
                    meta.name(pod),
                    meta.namespace(pod),
                    grace_period_seconds=0,
                    uid=meta.uid(pod),
                )
        return DONE


def _rank(pod: Object) -> tuple[bool, tuple[str, str]]:
    """Return the deletion order: evicted pods first, as they were replaced long ago, then the
    oldest.
    """
    return (pod.get("status") or {}).get("reason") != "Evicted", pod_state.age_rank(pod)
