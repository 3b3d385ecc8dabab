"""Computes the number of replicas that a metric asks for.

    replicas = ceil(current replicas * usage / target)

Pods that are starting or have no metrics count conservatively: as using nothing when scaling up,
and their full share when scaling down.

Source: the page "Horizontal Pod Autoscaling", pkg/controller/podautoscaler/replica_calculator.go.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from podling.kube.objects import conditions, meta, pod_resources, quantity, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import BINARY, DECIMAL, Quantity

#: What each pod uses, by name, in thousandths.
Values = Mapping[str, int]


class MetricError(Exception):
    """A metric has no usable value. The message is upstream's."""


@dataclass(frozen=True, slots=True)
class AutoscalerConfig:
    """HPA settings, named after kube-controller-manager's --horizontal-pod-autoscaler-*; in
    seconds.
    """

    sync_period: float = 15.0
    downscale_stabilization: float = 300.0
    cpu_initialization_period: float = 300.0
    """Time after a pod starts during which its CPU usage counts only while it is ready."""
    initial_readiness_delay: float = 30.0
    tolerance: float = 0.1
    """The fraction by which usage may differ from its target without causing scaling."""


@dataclass(frozen=True, slots=True)
class PodMetric:
    """One sample of a pod's resource usage."""

    value: int
    """The usage, in thousandths of the resource's unit."""
    timestamp: float
    window: float
    """The seconds over which the usage was averaged."""


@dataclass(frozen=True, slots=True)
class Tolerances:
    down: float
    up: float

    def allow(self, ratio: float) -> bool:
        return 1 - self.down <= ratio <= 1 + self.up


class Target(Protocol):
    """The target of an HPA metric, with which the pods' usage is compared."""

    def ratio(self, values: Values) -> float:
        """Return the ratio of the pods' usage to the target."""

    def share(self, pod: str) -> int:
        """Return the usage to assume, when scaling down, for a pod that has no metrics."""

    def status(self, values: Values) -> Object:
        """Return the fields of the metric's status other than its average value."""


@dataclass(frozen=True, slots=True)
class Utilization:
    """A target expressed as a percentage of the pods' resource requests."""

    percent: int
    requests: Values

    def utilization(self, values: Values) -> int:
        """Return the pods' usage as a percentage of their requests. Raises MetricError."""
        known = values.keys() & self.requests.keys()
        requested = sum(self.requests[pod] for pod in known)
        if not requested:
            raise MetricError("no metrics returned matched known pods")
        return sum(values[pod] for pod in known) * 100 // requested

    def ratio(self, values: Values) -> float:
        return self.utilization(values) / self.percent

    def share(self, pod: str) -> int:
        return self.requests[pod] * max(100, self.percent) // 100

    def status(self, values: Values) -> Object:
        return {"averageUtilization": self.utilization(values)}


@dataclass(frozen=True, slots=True)
class AverageValue:
    """A target expressed as an average usage per pod, in thousandths."""

    amount: int

    def ratio(self, values: Values) -> float:
        return average(values) / self.amount

    def share(self, pod: str) -> int:
        return self.amount

    def status(self, values: Values) -> Object:
        return {}


def average(values: Values) -> int:
    return sum(values.values()) // len(values)


@dataclass(slots=True)
class Groups:
    """The target's pods, grouped by whether their metrics can be used."""

    ready: dict[str, int]
    """The usage of each ready pod, by name."""
    unready: set[str]
    missing: set[str]
    """The names of the pods that have no metrics."""


def group(
    pods: Sequence[Object],
    metrics: Mapping[str, PodMetric],
    resource: str,
    config: AutoscalerConfig,
    now: float,
) -> Groups:
    """Group the pods, ignoring failed and terminating ones. Raises MetricError if none is ready."""
    if not pods:
        raise MetricError("no pods returned by selector while calculating replica count")
    found = Groups({}, set(), set())
    for pod in pods:
        name, phase = meta.name(pod), (pod.get("status") or {}).get("phase")
        if meta.is_deleting(pod) or phase == "Failed":
            continue
        if phase == "Pending":
            found.unready.add(name)
        elif name not in metrics:
            found.missing.add(name)
        elif resource == "cpu" and _is_starting(pod, metrics[name], config, now):
            found.unready.add(name)
        else:
            found.ready[name] = metrics[name].value
    if not found.ready:
        text = "did not receive metrics for targeted pods (pods might be unready)"
        raise MetricError(text)
    return found


def _is_starting(pod: Object, metric: PodMetric, config: AutoscalerConfig, now: float) -> bool:
    """Whether the pod is still starting, so that its CPU usage does not yet reflect its load."""
    status = pod["status"]
    ready = conditions.of(pod, "Ready")
    if ready is None or not status.get("startTime"):
        return True
    unready = ready.get("status") == conditions.FALSE
    started = timestamps.parse_time(status["startTime"])
    changed = timestamps.parse_time(ready["lastTransitionTime"])
    if started + config.cpu_initialization_period > now:
        return unready or metric.timestamp < changed + metric.window
    return unready and started + config.initial_readiness_delay > changed


def replicas(groups: Groups, target: Target, current: int, tolerances: Tolerances) -> int:
    """Return the desired number of replicas. Raises MetricError."""
    ratio = target.ratio(groups.ready)
    counts_unready = bool(groups.unready) and ratio > 1
    if not counts_unready and not groups.missing:
        if tolerances.allow(ratio):
            return current
        return math.ceil(ratio * len(groups.ready))
    values = dict(groups.ready)
    if ratio != 1:
        values |= {pod: target.share(pod) if ratio < 1 else 0 for pod in groups.missing}
    if counts_unready:
        values |= dict.fromkeys(groups.unready, 0)
    cautious = target.ratio(values)
    if tolerances.allow(cautious) or (cautious - 1) * (ratio - 1) < 0:
        return current
    wanted = math.ceil(cautious * len(values))
    # Including more pods can reverse the scaling direction. In that case, do not scale.
    return current if (wanted - current) * (cautious - 1) < 0 else wanted


def measured(found: Iterable[Object], resource: str, container: str = "") -> dict[str, PodMetric]:
    """Return each pod's usage of a resource from PodMetrics, for one container or all of them."""
    metrics = {}
    for each in found:
        chosen = [one for one in each["containers"] if container in ("", one["name"])]
        amounts = [one["usage"].get(resource) for one in chosen]
        if amounts and None not in amounts:
            value = sum(quantity.parse(amount).milli_value() for amount in amounts)
            time = timestamps.parse_time(each["timestamp"])
            metrics[meta.name(each)] = PodMetric(value, time, _seconds(each["window"]))
    return metrics


def requests(pods: Iterable[Object], resource: str, container: str = "") -> dict[str, int]:
    """Return each pod's request of a resource, in thousandths. Raises MetricError if one has
    none.
    """
    return {meta.name(pod): _request(pod, resource, container) for pod in pods}


def _request(pod: Object, resource: str, container: str) -> int:
    spec, name = pod["spec"], meta.name(pod)
    if not container and pod_resources.pod_level(spec, pod_resources.REQUESTS):
        total = pod_resources.of_pod(spec, pod_resources.REQUESTS)
        if resource not in total:
            raise MetricError(f"missing pod-level request for {resource} in Pod {name}")
        return total[resource].milli_value()
    sidecars = filter(pod_resources.is_sidecar, spec.get("initContainers") or ())
    counted = [one for one in (*spec["containers"], *sidecars) if container in ("", one["name"])]
    if not counted:
        raise MetricError(f"container {container} not found in Pod {name}")
    amount = 0
    for one in counted:
        request = ((one.get("resources") or {}).get("requests") or {}).get(resource)
        if request is None:
            text = f"missing request for {resource} in container {one['name']} of Pod {name}"
            raise MetricError(text)
        amount += quantity.parse(request).milli_value()
    return amount


def amount_text(thousandths: int, resource: str) -> str:
    """Format an amount in thousandths as a quantity for the HPA's status."""
    return str(Quantity(thousandths * 10**6, BINARY if resource == "memory" else DECIMAL))


def _seconds(window: str) -> float:
    """Parse a Go duration such as `15s` or `1m0.5s` into seconds."""
    if window.endswith("ms"):
        return float(window.removesuffix("ms")) / 1000
    minutes, _, seconds = window.removesuffix("s").rpartition("m")
    return 60 * float(minutes or 0) + float(seconds or 0)


def replicas_for_total(
    total: int, target: Object, pods: Sequence[Object], current: int, tolerances: Tolerances
) -> tuple[int, Object]:
    """Return the replicas for a metric of the whole workload, and the metric's current status.

    `total` is in thousandths, and `target` is a MetricTarget. Raises MetricError.
    """
    per_pod = target.get("type") == "AverageValue" or "value" not in target
    field = "averageValue" if per_pod else "value"
    if field not in target:
        raise MetricError("neither a value target nor an average value target was set")
    amount = quantity.parse(target[field]).milli_value()
    if current == 0:
        return -(-total // amount), {field: amount_text(total, "")}
    if per_pod:
        wanted = current if tolerances.allow(total / (amount * current)) else -(-total // amount)
        return wanted, {field: amount_text(-(-total // current), "")}
    if not pods:
        raise MetricError("no pods returned by selector while calculating replica count")
    ready = sum(
        (pod.get("status") or {}).get("phase") == "Running"
        and conditions.status_of(pod, "Ready") == conditions.TRUE
        for pod in pods
    )
    wanted = current if tolerances.allow(total / amount) else -(-total * ready // amount)
    return wanted, {field: amount_text(total, "")}
