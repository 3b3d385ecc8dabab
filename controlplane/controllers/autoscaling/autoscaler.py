"""The HorizontalPodAutoscaler (HPA) controller, which scales a workload to match its load.

Every `sync_period`, each HPA reads its target's scale and its pods' metrics. The metric that asks
for the most replicas wins, and an unavailable metric keeps the target from scaling down.

Source: the page "Horizontal Pod Autoscaling" and pkg/controller/podautoscaler, including its
messages.
"""

from contextlib import suppress
from typing import Any

from podling.controlplane.controllers import indexes
from podling.controlplane.controllers.autoscaling import autoscaler_limits
from podling.controlplane.controllers.autoscaling.autoscaler_limits import History
from podling.controlplane.controllers.autoscaling.autoscaler_metrics import (
    MetricFailure,
    Metrics,
    Proposal,
    Subject,
)
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import (
    AutoscalerConfig,
    Tolerances,
)
from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.control.event_recorder import NORMAL, WARNING
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, label_selectors, meta, quantity, timestamps
from podling.kube.objects.errors import ApiError, Conflict, NotFound
from podling.kube.objects.label_selectors import LabelSelector, SelectorError
from podling.kube.objects.meta import Object

HELD_BACK = ("ScaleUpStabilized", "ScaleDownStabilized", "ScaleUpLimit", "ScaleDownLimit")
"""The reasons of conditions that pass with time."""
NOT_COMPUTED = "FailedComputeMetricsReplicas"
SCALED_TO_ZERO = "ScaledToZero"


def is_held_back(spec: Object, status: Object) -> bool:
    """Whether only a stabilization window or a policy keeps the target from being scaled."""
    found = status.get("conditions") or ()
    reasons = {each.get("reason") for each in found}
    for direction in ("Up", "Down"):
        rules = (spec.get("behavior") or {}).get(f"scale{direction}") or {}
        if rules.get("selectPolicy") == "Disabled":  # That limit never passes.
            reasons.discard(f"Scale{direction}Limit")
    return conditions.is_true(found, "ScalingActive") and not reasons.isdisjoint(HELD_BACK)


class CannotScale(Exception):
    """The HPA cannot scale in this sync. Its status and an Event already report why."""


class Report:
    """Collects the status and Events of one sync of an HPA."""

    def __init__(self, autoscaler: Object, context: ControllerContext) -> None:
        self.autoscaler = autoscaler
        self.spec: Object = autoscaler["spec"]
        self.now = context.clock()
        self.monotonic = context.time.steady()
        """The time for stabilization windows and policies, which a wall clock jump must not
        affect.
        """
        self._recorder = context.recorder
        self.status: Object = dict(autoscaler.get("status") or {})
        self.status.setdefault("desiredReplicas", 0)

    def say(self, type_: str, status: str, reason: str, message: str) -> None:
        """Set a condition."""
        found = self.status.get("conditions")
        self.status["conditions"] = conditions.set_condition(
            found, type_, status, reason, message, self.now
        )

    def fail(self, type_: str, reason: str, message: str, event: tuple[str, str]) -> CannotScale:
        self.say(type_, "False", reason, message)
        self.warn(*event)
        if type_ == "ScalingActive" and event[0] != NOT_COMPUTED:
            self.warn(NOT_COMPUTED, event[1])
        return CannotScale(message)

    def warn(self, reason: str, message: str) -> None:
        self._recorder.event(self.autoscaler, WARNING, reason, message)

    def tell(self, reason: str, message: str) -> None:
        self._recorder.event(self.autoscaler, NORMAL, reason, message)


class HorizontalPodAutoscalerController(KeyController):
    """Periodically scales the target of each HorizontalPodAutoscaler, and writes the HPA's
    status.
    """

    name = "horizontalpodautoscaler"

    def __init__(
        self,
        context: ControllerContext,
        workers: int,
        served: ServedKinds,
        config: AutoscalerConfig,
    ) -> None:
        super().__init__(context, workers)
        self._context = context
        self._served = served
        self._config = config
        self._metrics = Metrics(context.client, served, config)
        self._autoscalers = context.informers.informer(kinds.HORIZONTAL_POD_AUTOSCALER)
        self._pods = context.informers.informer(kinds.POD)
        self._pods.add_index(indexes.LABEL_INDEX, indexes.by_label)
        self._counts_generations = "HPAGeneration" not in context.disabled_gates
        self._reaches_zero = "HPAScaleToZero" not in context.disabled_gates
        self._histories: dict[str, History] = {}
        self._selectors: dict[str, LabelSelector] = {}
        """The selector of the pods that each HPA scales, by the HPA's key."""

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._autoscalers, self._changed)

    def _changed(self, key: str) -> None:
        """Enqueue an HPA that was added, removed or had its spec changed. Status changes are
        ignored. Versions of Kubernetes that cannot tell them apart wait for the period.
        """
        before, now = self._autoscalers.previous(key), self._autoscalers.get(key)
        if now is not None and not self._counts_generations:
            if before is None:
                self._reconciler.enqueue_after(key, self._config.sync_period)
        elif before is None or now is None or meta.generation(before) != meta.generation(now):
            self._reconciler.enqueue(key)

    async def _reconcile(self, key: str) -> Result:
        autoscaler = self._autoscalers.get(key)
        if autoscaler is None:
            self._histories.pop(key, None)
            self._selectors.pop(key, None)
            return DONE
        report = Report(autoscaler, self._context)
        with suppress(CannotScale):  # the report says why
            await self._scale(report, self._histories.setdefault(key, History()))
        if report.status != autoscaler.get("status"):
            updated = {**autoscaler, "status": report.status}
            if conditions.of(updated, SCALED_TO_ZERO) != conditions.of(autoscaler, SCALED_TO_ZERO):
                # If a conflict lost this record, the target would stay at zero for good.
                updated["metadata"] = {**autoscaler["metadata"], "resourceVersion": ""}
            with suppress(Conflict, NotFound):  # the next look will see what has changed
                await self._context.client.update(self._autoscalers.kind, updated, "status")
        repeats = not is_held_back(report.spec, report.status)
        return RequeueAfter(self._config.sync_period, repeats=repeats)

    async def _scale(self, report: Report, history: History) -> None:
        """Compute the desired replicas and scale the target. Raises CannotScale."""
        kind, scale = await self._target(report)
        spec, current = report.spec, int((scale.get("spec") or {}).get("replicas", 0))
        report.status["currentReplicas"] = current
        report.status["currentMetrics"] = None
        if self._counts_generations:
            report.status["observedGeneration"] = meta.generation(report.autoscaler)
        if not history.recommended:
            history.recommend(current, report.monotonic)
        least, most = spec.get("minReplicas", 1), spec["maxReplicas"]
        # A target that someone else has scaled to zero is left alone.
        if current == 0 and not conditions.is_true(report.status["conditions"], SCALED_TO_ZERO):
            text = "scaling is disabled since the replica count of the target is zero"
            report.say("ScalingActive", "False", "ScalingDisabled", text)
            desired, reason = 0, ""
        elif current > most:
            desired, reason = most, "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < least:
            desired, reason = least, "Current number of replicas below Spec.MinReplicas"
        else:
            desired, reason = await self._recommend(report, history, scale)
        if desired != current:
            await self._write(report, kind, scale, desired, reason)
            history.scale(desired - current, report.monotonic)
            report.status["lastScaleTime"] = timestamps.format_time(report.now)
        report.status["desiredReplicas"] = desired

    async def _target(self, report: Report) -> tuple[Kind, Object]:
        """Return the kind of the HPA's target, and its Scale object."""
        reference = report.spec["scaleTargetRef"]
        api_version, kind_name = reference.get("apiVersion") or "v1", reference["kind"]
        # The version does not matter: old charts name ones that are no longer served.
        wanted = (api_version.rpartition("/")[0], kind_name)
        kind = self._served.find(api_version, kind_name) or next(
            (each for each in self._served.kinds if (each.group, each.kind) == wanted), None
        )
        try:
            if kind is None:
                text = f'no matches for kind "{kind_name}" in group "{wanted[0]}"'
                raise ApiError(text, code=404, reason="NotFound")
            namespace = meta.namespace(report.autoscaler)
            scale = await self._context.client.get(
                kind, reference["name"], namespace, subresource="scale"
            )
        except (ApiError, TransportError) as error:
            text = f"the HPA controller was unable to get the target's current scale: {error}"
            event = ("FailedGetScale", str(error))
            raise report.fail("AbleToScale", "FailedGetScale", text, event) from error
        text = "the HPA controller was able to get the target's current scale"
        report.say("AbleToScale", "True", "SucceededGetScale", text)
        return kind, scale

    async def _recommend(self, report: Report, history: History, scale: Object) -> tuple[int, str]:
        """Return the replicas that the metrics ask for, within limits, and the reason. Raises
        CannotScale.
        """
        current = scale["spec"].get("replicas", 0)
        best = await self._ask(report, self._subject(report, scale))
        limited = autoscaler_limits.limit(
            report.spec,
            history,
            current,
            best.replicas,
            report.monotonic,
            self._config.downscale_stabilization,
        )
        report.say("AbleToScale", "True", *limited.stable)
        report.say("ScalingLimited", str(limited.is_limited), *limited.limit)
        above = best.replicas > current
        return max(
            limited.replicas, report.spec.get("minReplicas", 1)
        ), f"{best.metric} above target" if above else ("All metrics below target")

    async def _ask(self, report: Report, subject: Subject) -> Proposal:
        """Evaluate all metrics and return the proposal with the most replicas. Raises
        CannotScale.
        """
        proposals: list[Proposal] = []
        failures: list[MetricFailure] = []
        statuses: list[Object] = []
        for metric in report.spec.get("metrics") or ():
            try:
                proposals.append(await self._metrics.propose(metric, subject, report.now))
                statuses.append(proposals[-1].status)
            except MetricFailure as failure:
                report.warn(failure.reason, str(failure))
                failures.append(failure)
                statuses.append({"type": ""})
        report.status["currentMetrics"] = statuses
        best = max(proposals, key=lambda each: each.replicas, default=None)
        if best is None or (failures and best.replicas < subject.replicas):
            first = failures[0]
            count = f"{len(failures)} invalid out of {len(statuses)}"
            summary = f"invalid metrics ({count}), first error is: {first.summary}"
            text = f"the HPA was unable to compute the replica count: {first}"
            event = (NOT_COMPUTED, summary)
            raise report.fail("ScalingActive", first.reason, text, event)
        text = f"the HPA was able to successfully calculate a replica count from {best.metric}"
        report.say("ScalingActive", "True", "ValidMetricFound", text)
        return best

    def _subject(self, report: Report, scale: Object) -> Subject:
        """Return the target's pods. Raises CannotScale if its selector is missing, invalid or
        ambiguous.
        """
        text = (scale.get("status") or {}).get("selector") or ""
        if not text:
            message = "the HPA target's scale is missing a selector"
            event = ("SelectorRequired", "selector is required")
            raise report.fail("ScalingActive", "InvalidSelector", message, event)
        try:
            selector = label_selectors.parse(text)
        except SelectorError as error:
            message = (
                f"couldn't convert selector into a corresponding internal selector object: {error}"
            )
            event = ("InvalidSelector", message)
            raise report.fail("ScalingActive", "InvalidSelector", message, event) from None
        key, namespace = meta.key(report.autoscaler), meta.namespace(report.autoscaler)
        self._selectors[key] = selector
        pods = indexes.selected(self._pods, namespace, selector)
        if rivals := self._selecting(namespace, pods) - {key}:
            names = " ".join(sorted({key, *rivals}))
            message = (
                f"pods by selector {text} are controlled by more than one HPA (e.g. [{names}])"
            )
            event = ("AmbiguousSelector", message)
            raise report.fail("ScalingActive", "AmbiguousSelector", message, event)
        replicas = scale["spec"].get("replicas", 0)
        return Subject(namespace, text, pods, replicas, self._tolerances(report.spec))

    def _selecting(self, namespace: str, pods: list[Object]) -> set[str]:
        """Return the keys of the HPAs whose targets select any of these pods."""
        return {
            key
            for key, selector in self._selectors.items()
            if meta.split_key(key)[0] == namespace
            and any(selector.matches(meta.labels(pod)) for pod in pods)
        }

    def _tolerances(self, spec: Object) -> Tolerances:
        def of(direction: str) -> float:
            rules: dict[str, Any] = (spec.get("behavior") or {}).get(direction) or {}
            given = rules.get("tolerance")
            return self._config.tolerance if given is None else float(quantity.parse(given))

        return Tolerances(of("scaleDown"), of("scaleUp"))

    async def _write(
        self, report: Report, kind: Kind, scale: Object, replicas: int, reason: str
    ) -> None:
        """Write the new replica count to the target's `scale` subresource. Raises CannotScale."""
        # No resourceVersion: the replica count applies whatever else has changed in the target.
        metadata = {"name": meta.name(scale), "namespace": meta.namespace(scale)}
        wanted = {**scale, "metadata": metadata, "spec": {"replicas": replicas}}
        try:
            await self._context.client.update(kind, wanted, "scale")
        except (ApiError, TransportError) as error:
            text = f"the HPA controller was unable to update the target scale: {error}"
            event = ("FailedRescale", f"New size: {replicas}; reason: {reason}; error: {error}")
            raise report.fail("AbleToScale", "FailedUpdateScale", text, event) from error
        text = f"the HPA controller was able to update the target scale to {replicas}"
        report.say("AbleToScale", "True", "SucceededRescale", text)
        report.tell("SuccessfulRescale", f"New size: {replicas}; reason: {reason}")
        if replicas == 0:
            text = "the HPA controller scaled the workload to zero"
            report.say(SCALED_TO_ZERO, "True", "ScaledToZero", text)
        elif self._reaches_zero:
            text = "the HPA controller did not scale the workload to zero"
            report.say(SCALED_TO_ZERO, "False", "NotScaledToZero", text)
