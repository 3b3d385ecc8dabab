"""How long changes take to reach the routing table."""

from functools import partial

import orjson
from prometheus_client import CollectorRegistry

from podling.kube import kinds
from podling.kube.control.informer import Informer
from podling.kube.control.reflector import Source
from podling.kube.objects.endpoint_slices import TRIGGER_TIME
from podling.kube.objects.timestamps import format_time
from podling.proxy.services.metrics import ProxyMetrics
from tests.metrics import values


async def test_only_changes_since_the_proxy_s_start_are_timed_and_each_once():
    now = 100
    registry = CollectorRegistry()
    metrics = ProxyMetrics(registry, lambda: now)
    slices = Informer(Source(kinds.ENDPOINT_SLICE))
    slices.subscribe(partial(metrics.slice_changed, slices))
    times = format_time(50), "nonsense", format_time(103), format_time(103)
    for version, time in enumerate(times, 1):
        metadata = {"name": "a", "resourceVersion": str(version)}
        obj = {"metadata": metadata | {"annotations": {TRIGGER_TIME: time}}}
        slices.put(obj, orjson.dumps(obj))
    for _ in range(2):
        with metrics.syncing():
            now += 5
    assert values(registry, "kubeproxy_network_programming_duration_seconds_sum") == {"": 2}
    assert values(registry, "kubeproxy_sync_proxy_rules_duration_seconds_count") == {"": 2}
