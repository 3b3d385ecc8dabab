"""The API server's Prometheus metrics, under upstream's names and with upstream's labels."""

import bisect
import itertools
import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from prometheus_client import CollectorRegistry, Gauge, generate_latest
from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.watch_cache.watch_cache import WatchCache

_SECONDS = (
    *(0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5),
    *(2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60, math.inf),
)
_BOUNDS = (*map(str, _SECONDS[:-1]), "+Inf")
_LABELS = ("verb", "group", "version", "resource", "subresource", "scope", "component")
_VERBS = {
    **{verb: verb.upper() for verb in ("get", "list", "watch", "post", "put", "patch", "delete")},
    "head": "GET",
    "create": "POST",
    "update": "PUT",
    "deletecollection": "DELETE",
}
_CONNECTIONS = frozenset({"log", "exec", "portforward", "attach", "proxy"})
_HEALTH_PATHS = frozenset({"/healthz", "/livez", "/readyz"})

Labels = tuple[str, ...]


def _labels(request: ApiRequest, route: Route, *, known: bool) -> Labels:
    """Return the values of `_LABELS`. `known` says whether the request's resource is served."""
    verb = _VERBS.get(route.verb, "other")
    if not known:  # The client has chosen the path, and each would make a series.
        return verb, "", "", "", route.path if route.path in _HEALTH_PATHS else "", "", ""
    if route.subresource in _CONNECTIONS:
        verb = "CONNECT"
    elif verb == "PATCH" and request.header("content-type") == PatchType.APPLY:
        verb = "APPLY"
    if route.name or verb == "POST":
        scope = "resource"
    else:
        scope = "namespace" if route.namespace else "cluster"
    return verb, route.group, route.version, route.resource, route.subresource, scope, "apiserver"


@dataclass(slots=True)
class _Series:
    """The requests with one set of labels, in plain numbers, which are the cheapest to update."""

    by_code: Counter[int] = field(default_factory=Counter)
    by_duration: list[int] = field(default_factory=lambda: [0] * len(_SECONDS))
    seconds: float = 0.0


class ApiMetrics(Collector):
    """One server's metrics, kept in the process's own registry."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._registry = registry
        self._series: defaultdict[Labels, _Series] = defaultdict(_Series)
        """By the values of `_LABELS` and of `dry_run`."""
        registry.register(self)
        self.in_flight = Gauge(
            "apiserver_current_inflight_requests",
            "Number of requests in flight.",
            ("request_kind",),
            registry=registry,
        )
        self._watches = Gauge(
            "apiserver_longrunning_requests", "Number of open watches.", _LABELS, registry=registry
        )
        self._cache_revision = Gauge(
            "apiserver_watch_cache_resource_version",
            "Store revision that the watch cache has reached.",
            ("group", "resource"),
            registry=registry,
        )

    def observe(
        self, request: ApiRequest, route: Route, known: bool, status: int, seconds: float
    ) -> None:
        """Record a finished request. `known` says whether its resource is served."""
        dry_run = request.query.get("dryRun", "")
        if dry_run and dry_run != "All":
            dry_run = "invalid"
        series = self._series[*_labels(request, route, known=known), dry_run]
        series.by_code[status] += 1
        series.by_duration[bisect.bisect_left(_SECONDS, seconds)] += 1
        series.seconds += seconds

    def follow_catalogue(self, old: Iterable[Resource], new: Iterable[Resource]) -> None:
        """Drop the series of resources that are no longer served."""
        kinds = {each.kind for each in old} - {each.kind for each in new}
        gone = {(kind.group, kind.version, kind.plural) for kind in kinds}
        for labels in [labels for labels in self._series if labels[1:4] in gone]:
            del self._series[labels]

    def collect(self) -> Iterator[Metric]:
        names = (*_LABELS, "dry_run")
        requests = CounterMetricFamily(
            "apiserver_request", "Number of completed requests.", labels=(*names, "code")
        )
        durations = HistogramMetricFamily(
            "apiserver_request_duration_seconds",
            "Seconds from a request's arrival to the start of its response.",
            labels=names,
        )
        for labels, series in self._series.items():
            for code, count in series.by_code.items():
                requests.add_metric((*labels, str(code)), count)
            buckets = zip(_BOUNDS, itertools.accumulate(series.by_duration), strict=True)
            durations.add_metric(labels, list(buckets), series.seconds)
        yield from (requests, durations)

    describe = collect  # The registry learns our names from it.

    def measure(self, cache: WatchCache, resources: Iterable[Resource]) -> None:
        """Bring the gauges of the watch cache up to date."""
        self._watches.clear()
        for watcher in cache.watchers():
            if (caller := watcher.caller) is not None:
                self._watches.labels(*_labels(caller.request, caller.route, known=True)).inc()
        self._cache_revision.clear()
        for each in resources:
            if each.storage_prefix:
                self._cache_revision.labels(each.kind.group, each.kind.plural).set(cache.revision)

    def text(self, name: str = "") -> bytes:
        """Return the metrics, or only the samples with a name, in Prometheus text format."""
        registry = self._registry
        return generate_latest(registry.restricted_registry([name]) if name else registry)
