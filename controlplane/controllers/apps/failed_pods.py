"""Failed pods are replaced with back-off, so that a node does not reject them in a hot loop.

Upstream does so for DaemonSets only.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from podling.aiokit.backoff import Backoff
from podling.controlplane.controllers import pod_state
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

RETRY_FIRST, RETRY_CAP = 1.0, 900.0
"""Seconds until a pod that failed is replaced, growing while its successors fail."""


@dataclass(slots=True)
class _Retry:
    generation: int
    backoff: Backoff
    due: float
    """From then on the next failed pod may be replaced, by the loop's clock."""


class FailedPods:
    """For owners that delete a failed pod before they create its successor."""

    def __init__(self, rng: Random, place_of: Callable[[Object], str]) -> None:
        """`place_of`: what a pod and its successors have in common, such as their node."""
        self._rng = rng
        self._place_of = place_of
        self._retries: dict[str, dict[str, _Retry]] = {}
        """By key of the owner and place of the pod."""

    def postpone(self, owner: Object, delete: list[Object]) -> float:
        """Take the pods out of `delete` that are not due; returns the seconds until the next is."""
        now, waits = asyncio.get_running_loop().time(), []
        retries = self._retries.setdefault(meta.key(owner), {})
        for pod in [one for one in delete if pod_state.phase(one) == "Failed"]:
            place, generation = self._place_of(pod), meta.generation(owner)
            retry = retries.get(place)
            if retry is None or retry.generation != generation or retry.due + RETRY_CAP < now:
                backoff = Backoff(RETRY_FIRST, RETRY_CAP, self._rng)
                retry = retries[place] = _Retry(generation, backoff, now)
            if retry.due > now:
                delete.remove(pod)
                waits.append(retry.due - now)
            else:
                retry.due = now + retry.backoff.next()
        return min(waits, default=0.0)

    def forget(self, key: str) -> None:
        """That owner is gone."""
        self._retries.pop(key, None)
