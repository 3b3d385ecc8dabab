"""The disruption controller, which computes how many pods each PodDisruptionBudget lets be evicted.

Source: the Kubernetes document "Disruptions", pkg/controller/disruption.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from podling.controlplane.controllers import indexes
from podling.controlplane.controllers.apps import rollout
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import disruption, label_selectors, meta, pod_state, timestamps
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.label_selectors import SelectorError
from podling.kube.objects.meta import Object

DELETION_SECONDS = 120.0
"""Seconds after which an evicted pod that has not been deleted counts as healthy again."""
SCALED = (kinds.REPLICA_SET, kinds.REPLICATION_CONTROLLER, kinds.STATEFUL_SET, kinds.DEPLOYMENT)


class NoScale(ApiError):
    """A pod's controller is gone or has no number of replicas, so a retry would not help."""


@dataclass(frozen=True, slots=True)
class Scale:
    """The UID of a workload and its desired number of replicas."""

    uid: str
    replicas: int


def plan_status(budget: Object, pods: Sequence[Object], expected: int | None, now: float) -> Object:
    """Return the status of `budget`, which selects `pods`.

    `expected` is the desired replicas of the pods' controllers, or None if the budget does not use
    it.
    """
    spec, old = budget["spec"], budget.get("status") or {}
    count = len(pods) if expected is None else expected
    if (most := spec.get("maxUnavailable")) is not None:
        wanted = max(0, count - rollout.scaled(most, count, math.ceil))
    elif (least := spec.get("minAvailable")) is not None:
        wanted = rollout.scaled(least, count, math.ceil)
    else:
        count = wanted = 0
    disrupted = _disrupted(pods, old.get("disruptedPods") or {}, now)
    healthy = sum(
        pod_state.is_ready(pod) and not meta.is_deleting(pod) and meta.name(pod) not in disrupted
        for pod in pods
    )
    status: Object = {
        "currentHealthy": healthy,
        "desiredHealthy": wanted,
        "expectedPods": count,
        "disruptionsAllowed": max(0, healthy - wanted) if count > 0 else 0,
        "observedGeneration": meta.generation(budget),
        "conditions": old.get("conditions"),
    }
    if disrupted:
        status["disruptedPods"] = disrupted
    conditions = disruption.allowed_condition(status, meta.generation(budget), now)
    return {**status, "conditions": conditions}


def counts_scale(budget: Object) -> bool:
    """Whether the budget is relative to the controllers' desired replicas rather than to existing
    pods.
    """
    spec = budget["spec"]
    return spec.get("maxUnavailable") is not None or isinstance(spec.get("minAvailable"), str)


def _disrupted(pods: Sequence[Object], marked: Mapping[str, str], now: float) -> dict[str, str]:
    """Return the `disruptedPods` entries that still apply: pods that an eviction is about to
    delete.
    """
    alive = {meta.name(pod) for pod in pods if not meta.is_deleting(pod)}
    return {
        name: time
        for name, time in marked.items()
        if name in alive and timestamps.parse_time(time) + DELETION_SECONDS > now
    }


class DisruptionController(Controller):
    """Keeps the status of each PodDisruptionBudget up to date."""

    def __init__(self, context: ControllerContext, workers: int, served: ServedKinds) -> None:
        super().__init__(context, kinds.POD_DISRUPTION_BUDGET, workers=workers)
        self._served = served
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(indexes.LABEL_INDEX, indexes.by_label)
        self.owners.add_index(indexes.SELECTOR_INDEX, indexes.by_selector)
        self._scaled = {kind: context.informers.informer(kind) for kind in SCALED}
        self._definitions = context.informers.informer(kinds.CUSTOM_RESOURCE_DEFINITION)
        self.observe(self._pods, self._pod_changed)

    def _pod_changed(self, key: str) -> None:
        """Enqueue the pod's budgets. As upstream, one that it has just left is not told."""
        if not len(self.owners):
            return
        for pod in self._pods.states(key)[-1:]:
            budgets = [one for one in indexes.may_select(self.owners, pod) if _selects(one, pod)]
            for budget in budgets:
                self._reconciler.enqueue(meta.key(budget))
            if len(budgets) > 1:
                name = f'"{meta.namespace(pod)}"/"{meta.name(pod)}"'
                text = f"Pod {name} matches multiple PodDisruptionBudgets."
                self.context.recorder.event(pod, WARNING, "MultiplePodDisruptionBudgets", text)

    async def reconcile(self, key: str) -> Result:
        budget = self.owners.get(key)
        if budget is None:
            return DONE
        now = self.context.clock()
        try:
            selector = label_selectors.from_object(budget["spec"].get("selector"))
        except SelectorError as error:
            text = f"Failed to get pods: {error}"
            self.context.recorder.event(budget, WARNING, "NoPods", text)
            await self._fail(budget, str(error), now)
            return DONE
        pods = indexes.selected(self._pods, meta.namespace(budget), selector)
        self.pace(key, len(pods))
        try:
            expected = await self._expected(budget, pods) if counts_scale(budget) else None
        except ApiError as error:
            text = f"Failed to calculate the number of expected pods: {error}"
            reason = "CalculateExpectedPodCountFailed"
            self.context.recorder.event(budget, WARNING, reason, text)
            await self._fail(budget, str(error), now)
            if isinstance(error, NoScale):
                return DONE
            raise
        status = plan_status(budget, pods, expected, now)
        if not pods:
            self.context.recorder.event(budget, NORMAL, "NoPods", "No matching pods found")
        await self.write_status(budget, status)
        disrupted = status.get("disruptedPods", {})
        marked = (budget.get("status") or {}).get("disruptedPods") or {}
        if lapsed := marked.keys() - disrupted.keys():
            text = f"Pod was expected by PDB {key} to be deleted but it wasn't"
            for pod in pods:
                if meta.name(pod) in lapsed and not meta.is_deleting(pod):
                    self.context.recorder.event(pod, WARNING, "NotDeleted", text)
        due = [timestamps.parse_time(time) + DELETION_SECONDS - now for time in disrupted.values()]
        return RequeueAfter(min(due)) if due else DONE

    async def _expected(self, budget: Object, pods: Sequence[Object]) -> int:
        """Return the sum of the desired replicas of the pods' controllers."""
        scales: dict[str, int] = {}
        unmanaged = False
        for pod in pods:
            controller = meta.controller_of(pod)
            if controller is None:
                unmanaged = True
            elif controller["uid"] not in scales:
                scale = await self._scale(controller, meta.namespace(pod))
                if scale is None:
                    raise NoScale(f'found no controllers for pod "{meta.name(pod)}"')
                scales |= {controller["uid"]: 0, scale.uid: scale.replicas}
        if unmanaged:
            text = (
                "Pods selected by this PodDisruptionBudget were found to be unmanaged. As a "
                'result, its status cannot be calculated correctly: set ".spec.minAvailable" to '
                "an integer value to account for them."
            )
            self.context.recorder.event(budget, WARNING, "UnmanagedPods", text)
        return sum(scales.values())

    async def _scale(self, reference: Object, namespace: str) -> Scale | None:
        """Return the scale of a pod's controller, or of its Deployment; None if it is gone."""
        version, name = reference["apiVersion"], reference["name"]
        kind = self._served.find(version, reference["kind"])
        if kind is None:
            raise NoScale(f'no matches for kind "{reference["kind"]}" in version "{version}"')
        owner = None
        if kind in SCALED:
            owner = self._scaled[kind].view(meta.join_key(namespace, name))
        if owner is None or meta.uid(owner) != reference["uid"]:
            owner = await self._read(kind, name, namespace)
        if owner is None or meta.uid(owner) != reference["uid"]:
            return None
        own = Scale(meta.uid(owner), (owner.get("spec") or {}).get("replicas", 0))
        above = meta.controller_of(owner)
        if kind == kinds.REPLICA_SET and above and _is_deployment(above):
            return await self._scale(above, namespace) or own
        return own

    async def _read(self, kind: kinds.Kind, name: str, namespace: str) -> Object | None:
        """Read a built-in workload, or the Scale of another. Return None if it is gone."""
        part = "" if kind in SCALED else "scale"
        try:
            return await self.context.client.get(kind, name, namespace, subresource=part)
        except NotFound:
            if kind in SCALED or self._defines_scale(kind):
                return None
        raise NoScale(f"{kind.resource} does not implement the scale subresource")

    def _defines_scale(self, kind: kinds.Kind) -> bool:
        definition = self._definitions.view(kind.resource)
        return definition is not None and any(
            one["name"] == kind.version and "scale" in (one.get("subresources") or {})
            for one in definition["spec"]["versions"]
        )

    async def _fail(self, budget: Object, why: str, now: float) -> None:
        """Allow no disruptions, because the expected number of pods cannot be determined."""
        status = {**(budget.get("status") or {}), "disruptionsAllowed": 0}
        status["conditions"] = disruption.with_allowed(
            status,
            status.get("observedGeneration", 0),
            now,
            allowed=False,
            reason=disruption.SYNC_FAILED,
            message=why,
        )
        await self.write_status(budget, status)


def _is_deployment(reference: Object) -> bool:
    deployment = kinds.DEPLOYMENT
    return (reference["apiVersion"], reference["kind"]) == (deployment.api_version, deployment.kind)


def _selects(budget: Object, pod: Object) -> bool:
    selector = budget["spec"].get("selector")
    return selector is not None and label_selectors.readable(selector).matches(meta.labels(pod))
