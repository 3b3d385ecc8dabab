"""How many replicas a metric asks for.

    replicas = ceil(current replicas * usage / target)

Pods that are starting, or of which nothing is known, do not make the answer larger than it would be
if they used nothing, nor smaller than if they used their share.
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
    """A metric says nothing; the text is upstream's."""


@dataclass(frozen=True, slots=True)
class AutoscalerConfig:
    """Named after kube-controller-manager's flags --horizontal-pod-autoscaler-*; in seconds."""

    sync_period: float = 15.0
    downscale_stabilization: float = 300.0
    cpu_initialization_period: float = 300.0
    """During which the processor time of a pod counts only while it is ready."""
    initial_readiness_delay: float = 30.0
    tolerance: float = 0.1
    """By how much usage may differ from its target, as a ratio."""


@dataclass(frozen=True, slots=True)
class PodMetric:
    """What one pod uses."""

    value: int
    """In thousandths."""
    timestamp: float
    window: float
    """Seconds that it is an average of."""


@dataclass(frozen=True, slots=True)
class Tolerances:
    down: float
    up: float

    def allow(self, ratio: float) -> bool:
        return 1 - self.down <= ratio <= 1 + self.up


class Target(Protocol):
    """What usage is compared with."""

    def ratio(self, values: Values) -> float:
        """Of usage to target."""

    def share(self, pod: str) -> int:
        """What a pod is taken to use of which nothing is known, where others use little."""

    def status(self, values: Values) -> Object:
        """What is said of the usage besides its average."""


@dataclass(frozen=True, slots=True)
class Utilization:
    """A percentage of what pods request."""

    percent: int
    requests: Values

    def utilization(self, values: Values) -> int:
        """Raises MetricError."""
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
    """An amount for each pod, in thousandths."""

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
    """Pods by what their metrics are worth."""

    ready: dict[str, int]
    """With what they use."""
    unready: set[str]
    missing: set[str]
    """Nothing is known of them."""


def group(
    pods: Sequence[Object],
    metrics: Mapping[str, PodMetric],
    resource: str,
    config: AutoscalerConfig,
    now: float,
) -> Groups:
    """Pods that have failed or are going do not count. Raises MetricError if none is ready."""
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
    """Whether what the pod uses says nothing yet of the load that it carries."""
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
    """How many there should be. Raises MetricError."""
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
    # More pods in the sum may turn a step down into one up, and the other way round.
    return current if (wanted - current) * (cautious - 1) < 0 else wanted


def measured(found: Iterable[Object], resource: str, container: str = "") -> dict[str, PodMetric]:
    """Of PodMetrics, one resource of one container or of all."""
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
    """What each pod requests, in thousandths. Raises MetricError if one does not say."""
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
    """For a status."""
    return str(Quantity(thousandths * 10**6, BINARY if resource == "memory" else DECIMAL))


def _seconds(window: str) -> float:
    """Of a duration as Go writes it: `15s`, `1m0.5s`."""
    minutes, _, seconds = window.removesuffix("s").rpartition("m")
    return 60 * float(minutes or 0) + float(seconds or 0)
