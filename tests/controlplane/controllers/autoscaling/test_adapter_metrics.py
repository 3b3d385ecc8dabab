"""Where the metrics of adapters are asked for, and what is said if there are none."""

import pytest

from podling.controlplane.controllers.autoscaling.adapter_metrics import AdapterMetrics
from podling.controlplane.controllers.autoscaling.autoscaler_replicas import MetricError
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube import kinds
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

METRIC = {"name": "a/b"}
SERVICE = {"apiVersion": "v1", "kind": "Service", "name": "web"}


def adapters(bench, *versions, items=()):
    if versions:
        bench.link.answers["GET /apis/*"] = 200, {"versions": [{"version": v} for v in versions]}
    bench.link.answers["GET namespaces/*"] = 200, {"items": items}
    return AdapterMetrics(bench.context.client, ServedKinds(bench.context, kinds.STORED))


@on_bench("")
def test_a_metric_is_read_from_the_best_registered_version(bench):
    items = [{"describedObject": {"name": "p"}, "value": "1500m"}]
    for versions in (["v1beta1"], ["v9", "v1beta1", "v1beta2"]):
        api = adapters(bench, *versions, items=items)
        custom = f"custom.metrics.k8s.io/{versions[-1]}/namespaces/shop"
        for read, arguments, path, expected in (
            (api.of_pods, [""], f"{custom}/pods/*", {"p": 1500}),
            (api.of_object, [SERVICE], f"{custom}/services/web", 1500),
            (api.of_object, [{"kind": "Namespace", "name": "other"}], f"{custom}/metrics", 1500),
            (api.external, [], "external.metrics.k8s.io/v1beta1/namespaces/shop", 1500),
        ):
            assert bench.step(read(METRIC, "shop", *arguments)) == expected
            assert bench.link.requests[-1][1].path == f"/apis/{path}/a%2Fb"


@on_bench("")
def test_each_failure_says_what_is_missing(bench):
    def fails(work, why):
        with pytest.raises(MetricError, match=why):
            bench.step(work)

    api = adapters(bench)
    fails(api.external(METRIC, "shop"), r"requested resource \(get a/b.external.metrics.k8s.io\)")
    fails(api.of_pods(METRIC, "shop", ""), r"no custom metrics API \(custom.metrics.k8s.io\)")
    fails(api.of_object(METRIC, "shop", SERVICE | {"apiVersion": "x/v1"}), '"Service" in group "x"')
    fails(api.external(METRIC | {"selector": a.term("verb")}, "shop"), "invalid selector")
    for items, why in (
        (None, "no metrics returned"),
        ([{"value": "1"}] * 2, "returned 2 results"),
        ([{}], "malformed"),
        ([1], "malformed"),
        ([{"value": "x"}], "malformed"),
    ):
        fails(adapters(bench, "v1beta2", items=items).of_object(METRIC, "shop", SERVICE), why)
