"""What the metrics say of the attempts to schedule a pod."""

from prometheus_client import CollectorRegistry

from podling.controlplane.scheduler.metrics import Attempts, SchedulerMetrics
from tests.metrics import values


def test_a_pod_s_latency_spans_all_its_attempts():
    registry = CollectorRegistry()
    metrics = SchedulerMetrics(registry, iter([10, 11, 12, 20, 22, 25]).__next__)
    attempts = Attempts("default")
    for result in ("unschedulable", "scheduled"):
        metrics.begin(attempts)
        metrics.decided(attempts)
        metrics.end(attempts, result)

    def seconds(name, *by):
        return values(registry, f"scheduler_{name}_duration_seconds_sum", *by)

    assert seconds("scheduling_algorithm") == {"": 3}
    assert seconds("scheduling_attempt", "result") == {"unschedulable": 2, "scheduled": 5}
    assert seconds("pod_scheduling_sli", "attempts") == {"2": 15}
