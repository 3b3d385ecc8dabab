"""Evictions (`pods/NAME/eviction`): deletions that respect PodDisruptionBudgets.

Source: the Kubernetes document "API-initiated Eviction", pkg/registry/core/pod/storage.
"""

import contextlib
from dataclasses import replace
from typing import Final

from podling.controlplane.apiserver.registry import deletion
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Change, Registry
from podling.controlplane.apiserver.request.options import DeleteOptions, ListOptions
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.rest.objects import ObjectRequest
from podling.controlplane.apiserver.watch_cache.object_lists import ObjectLists
from podling.kube import kinds
from podling.kube.objects import conditions, disruption, errors, label_selectors, meta, timestamps
from podling.kube.objects.meta import Object

ENDED: Final = ("Succeeded", "Failed")
MAX_DISRUPTED = 2000
"""Evictions that the disruption controller has not confirmed yet."""
ATTEMPTS = 20
"""At a pod that changes between the look at it and its deletion."""


class Evictions:
    """Raises ApiError or StorageError."""

    def __init__(self, registry: Registry, lists: ObjectLists, catalogue: Catalogue) -> None:
        self._registry = registry
        self._lists = lists
        self._catalogue = catalogue

    async def evict(self, request: ObjectRequest, options: DeleteOptions, call: Call) -> None:
        """Delete the pod, if its budget allows that now; raises TooManyRequests if not."""
        resource, namespace, name = request.stored, request.namespace, request.name
        for _ in range(ATTEMPTS):
            pod = resource.load(await self._registry.get(resource, namespace, name))
            deletion.check_preconditions(kinds.POD, pod, options)  # before the budget is spent
            if await self._permit(pod, call):
                return await self._delete(request, options, call)
            with contextlib.suppress(errors.Conflict):
                as_seen = replace(options, resource_version=meta.resource_version(pod))
                return await self._delete(request, as_seen, call)
        raise _refusal(f"The pod {name} keeps changing.", retry_after=10)

    async def _permit(self, pod: Object, call: Call) -> bool:
        """Spend what the eviction costs. False: the pod may go only as long as it is not ready."""
        phase = (pod.get("status") or {}).get("phase")
        if phase in ENDED or meta.is_deleting(pod):
            return True
        if phase == "Pending":
            return False
        budget = await self._budget(pod)
        if budget is None:
            return True
        if _is_harmless(pod, budget):
            return False
        await self._spend(budget, pod, call)
        return True

    async def _delete(self, request: ObjectRequest, options: DeleteOptions, call: Call) -> None:
        resource, namespace, name = request.stored, request.namespace, request.name
        if not options.dry_run:
            updated = await self._registry.update(
                resource, namespace, name, _disrupted(options, call.now), call, subresource="status"
            )
            if options.resource_version:
                version = meta.resource_version(updated)
                options = replace(options, resource_version=version)
        await self._registry.delete(resource, namespace, name, options, call)

    async def _budget(self, pod: Object) -> Object | None:
        """The one budget that selects the pod."""
        resource = self._catalogue.of(kinds.POD_DISRUPTION_BUDGET)
        page = await self._lists.page(resource, meta.namespace(pod), ListOptions())
        found = [budget for entry in page.entries if _selects(budget := entry.decode(), pod)]
        if len(found) > 1:
            text = (
                "This pod has more than one PodDisruptionBudget, which the eviction subresource "
                "does not support."
            )
            raise errors.ApiError(text, code=500, reason="")
        return found[0] if found else None

    async def _spend(self, budget: Object, pod: Object, call: Call) -> None:
        """Take one disruption from the budget, and record the pod in `status.disruptedPods`."""

        def change(old: Object) -> Object:
            status = dict(old.get("status") or {})
            _check(old, status)
            allowed = status["disruptionsAllowed"] - 1
            disrupted = {
                **(status.get("disruptedPods") or {}),
                meta.name(pod): timestamps.format_time(call.now),
            }
            status |= {"disruptionsAllowed": allowed, "disruptedPods": disrupted}
            listed = disruption.allowed_condition(status, meta.generation(old), call.now)
            return {**old, "status": {**status, "conditions": listed}}

        resource = self._catalogue.of(kinds.POD_DISRUPTION_BUDGET)
        await self._registry.update(
            resource, meta.namespace(budget), meta.name(budget), change, call, subresource="status"
        )


def _selects(budget: Object, pod: Object) -> bool:
    selector = (budget.get("spec") or {}).get("selector")
    return selector is not None and label_selectors.readable(selector).matches(meta.labels(pod))


def _is_harmless(pod: Object, budget: Object) -> bool:
    """Whether a pod that is not ready can go without spending anything."""
    if conditions.status_of(pod, "Ready") == conditions.TRUE:
        return False
    status = budget.get("status") or {}
    healthy, wanted = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
    policy = budget["spec"].get("unhealthyPodEvictionPolicy")
    return bool(policy == "AlwaysAllow" or healthy >= wanted > 0)


def _check(budget: Object, status: Object) -> None:
    """Raises TooManyRequests, or Forbidden for a budget that waits for its controller."""
    name = meta.name(budget)
    if status.get("observedGeneration", 0) < meta.generation(budget):
        text = f"The disruption budget {name} is still being processed by the server."
        raise _refusal(text, retry_after=10)
    if len(status.get("disruptedPods") or ()) > MAX_DISRUPTED:
        text = "DisruptedPods map too big - too many evictions not confirmed by PDB controller"
        raise errors.Forbidden(message=text, kind=kinds.POD_DISRUPTION_BUDGET, name=name)
    if status.get("disruptionsAllowed", 0) > 0:
        return
    healthy, wanted = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
    condition = conditions.find(status.get("conditions"), disruption.ALLOWED) or {}
    failed = condition.get("reason") == disruption.SYNC_FAILED
    text = f"The disruption budget {name} does not allow evicting pods currently"
    if failed and condition.get("message"):
        text += f" because it failed sync: {condition['message']}"
    elif healthy <= wanted:
        text = (
            f"The disruption budget {name} needs {wanted} healthy pods and has {healthy} currently"
        )
    raise _refusal(text, retry_after=0)


def _refusal(text: str, retry_after: int) -> errors.TooManyRequests:
    return errors.TooManyRequests(
        "Cannot evict pod as it would violate the pod's disruption budget.",
        retry_after=retry_after,
        causes=[{"reason": "DisruptionBudget", "message": text}],
    )


def _disrupted(options: DeleteOptions, now: float) -> Change:
    """Say on the pod why it goes; the preconditions are those of the deletion."""
    reason, text = "EvictionByEvictionAPI", "Eviction API: evicting"

    def change(old: Object) -> Object:
        deletion.check_preconditions(kinds.POD, old, options)
        status = old.get("status") or {}
        listed = conditions.set_condition(
            status.get("conditions"), disruption.TARGET, "True", reason, text, now
        )
        return {**old, "status": {**status, "conditions": listed}}

    return change
