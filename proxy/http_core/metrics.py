"""Counts requests for each route, as Prometheus metrics."""

import bisect
import itertools
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field

from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from podling.proxy.http_core.forwarding import Finished

BUCKETS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 60.0)


@dataclass(slots=True)
class _Series:
    statuses: Counter[int] = field(default_factory=Counter)
    buckets: list[int] = field(default_factory=lambda: [0] * (len(BUCKETS) + 1))
    seconds: float = 0.0
    received: int = 0
    sent: int = 0
    retries: int = 0


class RequestMetrics(Collector):
    """The metrics `PREFIX_requests_total` and so on. `label` gives a request's label values.

    It does without the library's own counters, whose locks cost more than routing a request.
    """

    def __init__(
        self, prefix: str, names: Sequence[str], label: Callable[[Finished], tuple[str, ...]]
    ) -> None:
        self._prefix = prefix
        self._names = names
        self._label = label
        self._series: dict[tuple[str, ...], _Series] = {}

    def observe(self, finished: Finished) -> None:
        labels = self._label(finished)
        series = self._series.get(labels) or self._series.setdefault(labels, _Series())
        series.statuses[finished.status] += 1
        series.buckets[bisect.bisect_left(BUCKETS, finished.seconds)] += 1
        series.seconds += finished.seconds
        series.received += finished.received
        series.sent += finished.sent
        if finished.attempts > 1:
            series.retries += finished.attempts - 1

    def __len__(self) -> int:
        return len(self._series)

    def keep_only(self, first_labels: Collection[str]) -> None:
        """Forget the series whose first label has none of these values."""
        self._series = {key: one for key, one in self._series.items() if key[0] in first_labels}

    def collect(self) -> Iterator[Metric]:
        def counter(name: str, text: str, *more: str) -> CounterMetricFamily:
            return CounterMetricFamily(f"{self._prefix}_{name}", text, labels=[*self._names, *more])

        requests = counter("requests", "Finished HTTP requests.", "code")
        received = counter("request_bytes", "Bytes in the bodies of requests.")
        sent = counter("response_bytes", "Bytes in the bodies of responses.")
        retries = counter("retries", "Attempts after the first one of a request.")
        durations = HistogramMetricFamily(
            f"{self._prefix}_request_duration_seconds",
            "Time from a request's headers to the end of its response.",
            labels=self._names,
        )
        for labels, series in list(self._series.items()):
            for status, count in list(series.statuses.items()):
                requests.add_metric([*labels, str(status)], count)
            received.add_metric(labels, series.received)
            sent.add_metric(labels, series.sent)
            retries.add_metric(labels, series.retries)
            counts = zip(
                (*map(str, BUCKETS), "+Inf"), itertools.accumulate(series.buckets), strict=True
            )
            durations.add_metric(labels, list(counts), series.seconds)
        yield from (requests, durations, received, sent, retries)
