import copy

import orjson
import pytest

from podling.controlplane.apiserver.resources.autoscaler_conversion import (
    BEHAVIOR,
    CURRENT_METRICS,
    METRICS,
    autoscaler_v1,
    autoscaler_v2,
)
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api

CPU: Object = {
    "type": "Resource",
    "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 70}},
}
SELECTOR: Object = {"matchLabels": {"a": "b"}}


def autoscaler(*metrics: Object, **fields: object) -> Object:
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "a", "annotations": {"mine": "1"}},
        "spec": {"maxReplicas": 3, "metrics": [*metrics], **fields},
        "status": {"currentReplicas": 0, "desiredReplicas": 1},
    }


@pytest.mark.parametrize(
    ("metric", "shown"),
    [
        (
            {
                "type": "Pods",
                "pods": {
                    "metric": {"name": "rps", "selector": SELECTOR},
                    "target": {"type": "AverageValue", "averageValue": "1k"},
                },
            },
            {
                "type": "Pods",
                "pods": {"targetAverageValue": "1k", "metricName": "rps", "selector": SELECTOR},
            },
        ),
        (
            {
                "type": "Object",
                "object": {
                    "describedObject": {"kind": "Ingress", "name": "main"},
                    "metric": {"name": "rps"},
                    "target": {"type": "AverageValue", "averageValue": "5"},
                },
            },
            {
                "type": "Object",
                "object": {
                    "target": {"kind": "Ingress", "name": "main"},
                    "targetValue": "0",
                    "averageValue": "5",
                    "metricName": "rps",
                },
            },
        ),
        (
            {
                "type": "External",
                "external": {
                    "metric": {"name": "queue", "selector": SELECTOR},
                    "target": {"type": "Value", "value": "30"},
                },
            },
            {
                "type": "External",
                "external": {
                    "metricName": "queue",
                    "metricSelector": SELECTOR,
                    "targetValue": "30",
                },
            },
        ),
        (
            {
                "type": "ContainerResource",
                "containerResource": {
                    "name": "cpu",
                    "container": "main",
                    "target": {"type": "Utilization", "averageUtilization": 60},
                },
            },
            {
                "type": "ContainerResource",
                "containerResource": {
                    "name": "cpu",
                    "targetAverageUtilization": 60,
                    "container": "main",
                },
            },
        ),
    ],
)
def test_other_metrics_survive_in_an_annotation(metric: Object, shown: Object) -> None:
    stored = autoscaler(metric, CPU)
    old = autoscaler_v1(copy.deepcopy(stored))
    assert old["spec"] == {"maxReplicas": 3, "targetCPUUtilizationPercentage": 70}
    assert orjson.loads(old["metadata"]["annotations"][METRICS]) == [shown]
    assert autoscaler_v2(old) == stored


def test_behaviour_and_measurements_survive_too() -> None:
    up = {"selectPolicy": "Max", "policies": [{"type": "Pods", "value": 4, "periodSeconds": 15}]}
    stored = autoscaler(CPU, behavior={"scaleUp": up})
    measured = {"name": "cpu", "current": {"averageUtilization": 5, "averageValue": "10m"}}
    stored["status"]["currentMetrics"] = [{"type": "Resource", "resource": measured}]
    old = autoscaler_v1(copy.deepcopy(stored))
    assert old["status"]["currentCPUUtilizationPercentage"] == 5
    annotations = old["metadata"]["annotations"]
    assert annotations[BEHAVIOR] == (
        '{"ScaleUp":{"SelectPolicy":"Max",'
        '"Policies":[{"Type":"Pods","Value":4,"PeriodSeconds":15}]}}'
    )
    assert annotations[CURRENT_METRICS] == (
        '[{"type":"Resource","resource":{"name":"cpu","currentAverageUtilization":5,'
        '"currentAverageValue":"10m"}}]'
    )
    assert autoscaler_v2(old) == stored


@pytest.mark.parametrize("spoilt", ["{", "[1]", "{}", '[{"type":"Pods","pods":3}]'])
def test_a_spoilt_annotation_costs_only_itself(spoilt: str) -> None:
    old = autoscaler_v1(autoscaler(CPU))
    old["metadata"]["annotations"][METRICS] = spoilt
    assert CPU in autoscaler_v2(old)["spec"]["metrics"]


@pytest.mark.parametrize(
    ("name", "text", "status"),
    [
        (
            METRICS,
            '[{"type":"Resource","resource":{"name":"a","targetAverageUtilization":"x"}}]',
            201,
        ),
        (METRICS, '[{"type":[]}]', 201),
        (METRICS, '[{"type":"Pods","pods":{}},{}]', 422),
        (BEHAVIOR, '{"ScaleUp":3}', 201),
        (BEHAVIOR, '{"ScaleUp":{"Policies":[{}]}}', 422),
        (BEHAVIOR, '{"Other":1}', 201),
    ],
)
async def test_what_an_annotation_holds_is_decoded_like_a_body(
    api: Api, name: str, text: str, status: int
) -> None:
    path = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers"
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    metadata = {"name": "web", "annotations": {name: text}}
    spec = {"scaleTargetRef": target, "maxReplicas": 3}
    reply = await api.post(path, {"metadata": metadata, "spec": spec})
    assert reply.status == status, reply.body
    assert "annotations" not in reply.json["metadata"]


async def test_both_versions_show_one_object(api: Api) -> None:
    """As `kubectl autoscale` makes it, and others read it."""
    path = "/apis/autoscaling/{}/namespaces/default/horizontalpodautoscalers"
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "maxReplicas": 3, "targetCPUUtilizationPercentage": 70}
    made = await api.create(path.format("v1"), {"metadata": {"name": "web"}, "spec": spec})
    assert made["spec"] == spec | {"minReplicas": 1}
    new = (await api.get(path.format("v2") + "/web")).json
    assert new["spec"]["metrics"] == [CPU]
    assert "annotations" not in new["metadata"]
