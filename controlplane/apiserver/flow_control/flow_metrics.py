"""The Prometheus metrics of priority and fairness, under upstream's names."""

import itertools
import math
from collections import Counter
from collections.abc import Iterator

from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from podling.controlplane.apiserver.flow_control.classifier import Classifier
from podling.controlplane.apiserver.flow_control.levels import WAIT_BUCKETS

PREFIX = "apiserver_flowcontrol_"
LABELS = ("flow_schema", "priority_level")


class FlowMetrics(Collector):
    """Reads the counters when they are scraped, so that a request only adds to an integer."""

    def __init__(self, classifier: Classifier) -> None:
        self._classifier = classifier

    def describe(self) -> list[Metric]:
        return []

    def collect(self) -> Iterator[Metric]:
        self._classifier.refresh()
        yield from self._totals()
        yield from self._current()

    def _totals(self) -> Iterator[Metric]:
        dispatched = CounterMetricFamily(
            f"{PREFIX}dispatched_requests", "Number of requests that got a seat.", labels=LABELS
        )
        rejected = CounterMetricFamily(
            f"{PREFIX}rejected_requests", "Number of refused requests.", labels=(*LABELS, "reason")
        )
        waits = HistogramMetricFamily(
            f"{PREFIX}request_wait_duration_seconds",
            "Seconds that requests waited for their seats.",
            labels=(*LABELS, "execute"),
        )
        for labels, counts in self._classifier.counts.items():
            dispatched.add_metric(labels, counts.dispatched)
            for reason, count in counts.rejected.items():
                rejected.add_metric((*labels, reason), count)
            at_once = counts.dispatched - counts.waits.total()
            sums = itertools.accumulate(
                (counts.waits[each] for each in WAIT_BUCKETS), initial=at_once
            )
            bounds = map(floatToGoString, (0, *WAIT_BUCKETS))
            waits.add_metric((*labels, "true"), list(zip(bounds, sums, strict=True)), counts.waited)
        yield from (dispatched, rejected, waits)

    def _current(self) -> Iterator[Metric]:
        seats = GaugeMetricFamily(
            f"{PREFIX}nominal_limit_seats",
            "Number of seats of a priority level.",
            labels=LABELS[1:],
        )
        executing: Counter[tuple[str, str]] = Counter()
        queued: Counter[tuple[str, str]] = Counter()
        for name, level in self._classifier.levels.items():
            seats.add_metric([name], 0 if math.isinf(level.limits.seats) else level.limits.seats)
            executing.update((ticket.flow.schema, name) for ticket in level.seated)
            for flow in level.backlog:
                queued[flow.schema, name] += len(flow.queue)
        yield seats
        for name, text, found in (
            ("current_executing_requests", "Number of requests that hold a seat.", executing),
            ("current_inqueue_requests", "Number of requests that wait for a seat.", queued),
        ):
            gauge = GaugeMetricFamily(PREFIX + name, text, labels=LABELS)
            for labels in self._classifier.counts:
                gauge.add_metric(labels, found[labels])
            yield gauge
