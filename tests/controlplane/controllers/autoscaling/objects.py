"""A Deployment, its autoscaler, and settings under which it reacts quickly."""

from dataclasses import replace

from podling.controlplane.controllers.autoscaling.autoscaler_replicas import AutoscalerConfig
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import CONFIG

FAST = replace(CONFIG, autoscaler=AutoscalerConfig(0.05, 0.2), node_monitor_grace_period=600.0)


def deployment() -> Object:
    labels = {"app": "web"}
    resources = {"requests": {"memory": "100Mi"}}
    container = {"name": "main", "image": "a", "resources": resources}
    template = {
        "metadata": {"labels": labels},
        "spec": {"nodeName": "n", "containers": [container]},
    }
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    return {"metadata": {"name": "web"}, "spec": spec}


def autoscaler(name: str, *metrics: Object) -> Object:
    target = {"type": "Utilization", "averageUtilization": 50}
    memory = {"type": "Resource", "resource": {"name": "memory", "target": target}}
    reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": reference, "maxReplicas": 3, "metrics": [*metrics, memory]}
    return {"metadata": {"name": name}, "spec": spec}
