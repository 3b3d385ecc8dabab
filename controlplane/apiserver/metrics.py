"""The API server's Prometheus metrics, under upstream's names where the meaning is the same."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest

from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.record import Resource

_SECONDS = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)


Labels = tuple[str, ...]


@dataclass(slots=True)
class _Series:
    """The cached label series of one resource. Looking one up costs more than updating it."""

    requests: dict[Labels, Counter] = field(default_factory=dict)
    seconds: dict[Labels, Histogram] = field(default_factory=dict)


class ApiMetrics:
    """One server's metrics, kept in the process's own registry."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._registry = registry
        self._requests = Counter(
            "apiserver_request",
            "Number of completed requests.",
            ("verb", "group", "version", "resource", "subresource", "code"),
            registry=registry,
        )
        self._seconds = Histogram(
            "apiserver_request_duration_seconds",
            "Seconds from a request's arrival to the start of its response.",
            ("verb", "group", "version", "resource", "subresource"),
            buckets=_SECONDS,
            registry=registry,
        )
        self.in_flight = Gauge(
            "apiserver_current_inflight_requests",
            "Number of requests in flight.",
            ("request_kind",),
            registry=registry,
        )
        self.watches = Gauge(
            "apiserver_longrunning_requests",
            "Number of open watches.",
            ("verb",),
            registry=registry,
        )
        self.cache_revision = Gauge(
            "apiserver_watch_cache_resource_version",
            "Store revision that the watch cache has reached.",
            registry=registry,
        )
        self._series: defaultdict[Labels, _Series] = defaultdict(_Series)
        """The cached series, by group, version and resource."""

    def observe(self, route: Route, known: bool, status: int, seconds: float) -> None:
        """Record a finished request. `known` says whether its resource is served."""
        # A path of a resource that is not served is the client's, and would make a series each.
        labels = (
            route.verb if known or not route.is_resource else "other",
            route.group if known else "",
            route.version if known else "",
            route.resource if known else "",
            route.subresource if known else "",
        )
        series, with_code = self._series[labels[1:4]], (*labels, str(status))
        if with_code not in series.requests:
            series.requests[with_code] = self._requests.labels(*with_code)
            series.seconds[labels] = self._seconds.labels(*labels)
        series.requests[with_code].inc()
        series.seconds[labels].observe(seconds)

    def follow_catalogue(self, old: Iterable[Resource], new: Iterable[Resource]) -> None:
        """Drop the series of resources that are no longer served."""
        for kind in {each.kind for each in old} - {each.kind for each in new}:
            series = self._series.pop((kind.group, kind.version, kind.plural), _Series())
            for labels in series.requests:
                self._requests.remove(*labels)
            for labels in series.seconds:
                self._seconds.remove(*labels)

    def text(self) -> bytes:
        """Return the metrics in Prometheus text format."""
        return generate_latest(self._registry)
