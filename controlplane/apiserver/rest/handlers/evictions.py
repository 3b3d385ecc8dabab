"""Evictions (`pods/NAME/eviction`): deletions that respect PodDisruptionBudgets.

Source: the Kubernetes document "API-initiated Eviction", pkg/registry/core/pod/storage.
"""

import contextlib
from dataclasses import replace

from podling.controlplane.apiserver.registry import deletion
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.registry import Change, Registry
from podling.controlplane.apiserver.request.options import DeleteOptions, ListOptions
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.rest.handlers.drained_volumes import DrainedVolumes
from podling.controlplane.apiserver.rest.objects import ObjectRequest
from podling.controlplane.apiserver.watch_cache.object_lists import ObjectLists
from podling.kube import kinds
from podling.kube.objects import (
    conditions,
    disruption,
    errors,
    label_selectors,
    meta,
    pod_state,
    timestamps,
)
from podling.kube.objects.meta import Object

MAX_DISRUPTED = 2000
"""The most evictions of one budget that the disruption controller has not yet confirmed."""
ATTEMPTS = 20
"""The most attempts to evict a pod that changes between the check and the delete."""


class Evictions:
    """Implements pod eviction. Its methods raise ApiError or StorageError."""

    def __init__(self, registry: Registry, lists: ObjectLists, catalogue: Catalogue) -> None:
        self._registry = registry
        self._lists = lists
        self._catalogue = catalogue
        self._volumes = DrainedVolumes(registry, catalogue)

    async def evict(self, request: ObjectRequest, options: DeleteOptions, call: Call) -> None:
        """Delete the pod, if its budget allows that now; raises TooManyRequests if not."""
        resource, namespace, name = request.hub, request.namespace, request.name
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
        """Charge the eviction to the pod's disruption budget, if it has to be charged.

        Returns False if the pod may be deleted only while it is unchanged, because it is not ready.
        """
        if pod_state.is_finished(pod) or meta.is_deleting(pod):
            return True
        if pod_state.phase(pod) == "Pending":
            return False
        budget = await self._budget(pod)
        if budget is None:
            return True
        if _is_exempt_from_budget(pod, budget):
            return False
        await self._charge_budget(budget, pod, call)
        return True

    async def _delete(self, request: ObjectRequest, options: DeleteOptions, call: Call) -> None:
        resource, namespace, name = request.hub, request.namespace, request.name
        if not options.dry_run:
            call = replace(call, has_managers=True)  # As upstream, nobody owns the condition.
            updated = await self._registry.update(
                resource, namespace, name, _disrupted(options, call.now), call, subresource="status"
            )
            if await self._volumes.is_awaited(updated):
                updated = await self._volumes.with_finalizer(updated, replace(call, is_exempt=True))
            if options.resource_version:
                version = meta.resource_version(updated)
                options = replace(options, resource_version=version)
        await self._registry.delete(resource, namespace, name, options, call)

    async def _budget(self, pod: Object) -> Object | None:
        """Return the PodDisruptionBudget that selects the pod, or None. More than one is an
        error.
        """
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

    async def _charge_budget(self, budget: Object, pod: Object, call: Call) -> None:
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


def _is_exempt_from_budget(pod: Object, budget: Object) -> bool:
    """Return whether the pod is not ready and may be evicted without charging the budget."""
    if pod_state.is_ready(pod):
        return False
    status = budget.get("status") or {}
    healthy, wanted = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
    policy = budget["spec"].get("unhealthyPodEvictionPolicy")
    return bool(policy == "AlwaysAllow" or healthy >= wanted > 0)


def _check(budget: Object, status: Object) -> None:
    """Raise TooManyRequests if the budget allows no disruption now.

    Raises Forbidden if too many of its evictions are still unconfirmed.
    """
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
    """Return the change that sets the pod's DisruptionTarget condition, if preconditions hold."""
    reason, text = "EvictionByEvictionAPI", "Eviction API: evicting"

    def change(old: Object) -> Object:
        deletion.check_preconditions(kinds.POD, old, options)
        status = old.get("status") or {}
        listed = conditions.set_condition(
            status.get("conditions"), disruption.TARGET, "True", reason, text, now
        )
        # Unlike the controllers, upstream's API server names no generation.
        next(one for one in listed if one["type"] == disruption.TARGET).pop("observedGeneration", 0)
        return {**old, "status": {**status, "conditions": listed}}

    return change
