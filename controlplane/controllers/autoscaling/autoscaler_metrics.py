"""Fetches one metric of a HorizontalPodAutoscaler and computes the replicas that it asks for."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.controlplane.controllers.autoscaling import autoscaler_replicas
from podling.controlplane.controllers.autoscaling.adapter_metrics import AdapterMetrics, selector_of
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import (
    AutoscalerConfig,
    AverageValue,
    MetricError,
    PodMetric,
    Target,
    Tolerances,
    Utilization,
    amount_text,
)
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects import quantity
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

POD_METRICS = Kind("metrics.k8s.io", "v1beta1", "PodMetrics", "pods", True)


@dataclass(frozen=True, slots=True)
class Proposal:
    """The number of replicas that one metric asks for."""

    replicas: int
    metric: str
    """A description of the metric, for messages."""
    status: Object
    """The metric's entry in `status.currentMetrics`."""


class MetricFailure(Exception):
    """A metric could not be fetched or evaluated."""

    def __init__(self, reason: str, message: str, summary: str) -> None:
        """`reason` and `message` are for the Event. `summary` describes this as one of several
        metrics.
        """
        super().__init__(message)
        self.reason = reason
        self.summary = summary


@dataclass(frozen=True, slots=True)
class Subject:
    """The target of an HPA: its pods, current replicas and tolerances."""

    namespace: str
    selector: str
    pods: Sequence[Object]
    replicas: int
    tolerances: Tolerances


class Metrics:
    """Evaluates HPA metrics through the resource, custom and external metrics APIs."""

    def __init__(self, client: Client, served: ServedKinds, config: AutoscalerConfig) -> None:
        self._client = client
        self._adapters = AdapterMetrics(client, served)
        self._config = config

    async def propose(self, spec: Object, subject: Subject, now: float) -> Proposal:
        """Return the replicas that one entry of `spec.metrics` asks for. Raises MetricFailure."""
        kind = spec["type"]
        if kind not in ("Resource", "ContainerResource"):
            source = spec[kind.lower()]
            try:
                proposal = await self._propose_custom(kind, source, subject, now)
            except MetricError as error:
                raise _adapter_failure(kind, source, subject.namespace, error) from None
            named = {key: source[key] for key in ("metric", "describedObject") if key in source}
            status = {"type": kind, kind.lower(): {**named, "current": proposal.status}}
            return Proposal(proposal.replicas, proposal.metric, status)
        field = kind[0].lower() + kind[1:]
        source = spec[field]
        resource, container = source["name"], source.get("container", "")
        try:
            proposal = await self._propose(source, subject, now)
        except MetricError as error:
            called = f"{container} container" if container else f"{resource} resource"
            summary = f"failed to get {called} metric value: {error}"
            raise MetricFailure(f"FailedGet{kind}Metric", str(error), summary) from None
        named = {"name": resource} | ({"container": container} if container else {})
        status = {"type": kind, field: {**named, "current": proposal.status}}
        return Proposal(proposal.replicas, proposal.metric, status)

    async def _propose_custom(
        self, kind: str, source: Object, subject: Subject, now: float
    ) -> Proposal:
        """Evaluate a metric of an adapter, like `_propose`."""
        metric, target, namespace = source["metric"], source["target"], subject.namespace
        if kind == "Pods":
            values = await self._adapters.of_pods(metric, namespace, subject.selector)
            found = {pod: PodMetric(value, now, 0.0) for pod, value in values.items()}
            groups = autoscaler_replicas.group(subject.pods, found, "", self._config, now)
            each = AverageValue(quantity.parse(target["averageValue"]).milli_value())
            wanted = autoscaler_replicas.replicas(
                groups, each, subject.replicas, subject.tolerances
            )
            used = amount_text(autoscaler_replicas.average(groups.ready), "")
            return Proposal(wanted, f"pods metric {metric['name']}", {"averageValue": used})
        if kind == "Object":
            total = await self._adapters.of_object(metric, namespace, source["describedObject"])
            called = f"{source['describedObject']['kind']} metric {metric['name']}"
        else:
            total = await self._adapters.external(metric, namespace)
            called = f"external metric {metric['name']}({selector_of(metric) or 'nil'})"
        wanted, current = autoscaler_replicas.replicas_for_total(
            total, target, subject.pods, subject.replicas, subject.tolerances
        )
        return Proposal(wanted, called, current)

    async def _propose(self, source: Object, subject: Subject, now: float) -> Proposal:
        """Evaluate a resource metric. The proposal's status holds only the value. Raises
        MetricError.
        """
        resource, container = source["name"], source.get("container", "")
        percent = source["target"].get("averageUtilization")
        try:
            found = await self._measured(resource, container, subject)
            groups = autoscaler_replicas.group(subject.pods, found, resource, self._config, now)
            target: Target
            if percent is None:
                amount = quantity.parse(source["target"]["averageValue"]).milli_value()
                target, metric = AverageValue(amount), f"{resource} resource"
            else:
                requests = autoscaler_replicas.requests(subject.pods, resource, container)
                of = "container resource" if container else "resource"
                metric = f"{resource} {of} utilization (percentage of request)"
                target = Utilization(percent, requests)
            wanted = autoscaler_replicas.replicas(
                groups, target, subject.replicas, subject.tolerances
            )
        except MetricError as error:
            what = "usage" if percent is None else "utilization"
            raise MetricError(f"failed to get {resource} {what}: {error}") from None
        used = amount_text(autoscaler_replicas.average(groups.ready), resource)
        return Proposal(wanted, metric, {**target.status(groups.ready), "averageValue": used})

    async def _measured(
        self, resource: str, container: str, subject: Subject
    ) -> dict[str, PodMetric]:
        text = f"unable to get metrics for resource {resource}"
        try:
            found = await self._client.list(
                POD_METRICS, subject.namespace, label_selector=subject.selector
            )
        except (ApiError, TransportError) as error:
            reason = f"unable to fetch metrics from resource metrics API: {error}"
            raise MetricError(f"{text}: {reason}") from error
        if not found.items:
            raise MetricError(f"{text}: no metrics returned from resource metrics API")
        return autoscaler_replicas.measured(found.items, resource, container)


def _adapter_failure(
    kind: str, source: Object, namespace: str, error: MetricError
) -> MetricFailure:
    """Return the failure of a Pods, Object or External metric."""
    name = source["metric"]["name"]
    match kind:
        case "Pods":
            message, of = f"unable to get metric {name}: {error}", "pods"
        case "Object":
            about = source["describedObject"]
            place = f"{about['kind']} {namespace}/{about['name']}"
            message, of = f"unable to get metric {name} on {place}: {error}", "object"
        case _:
            selector = source["metric"].get("selector") or "nil"
            message = f"unable to get external metric {namespace}/{name}/{selector}: {error}"
            of = f"{name} external"
    summary = f"failed to get {of} metric value: {message}"
    return MetricFailure(f"FailedGet{kind}Metric", message, summary)
