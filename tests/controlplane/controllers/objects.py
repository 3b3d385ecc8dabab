"""Objects as controllers see them, every field defaulted."""

import itertools
from functools import partial
from typing import Any

from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object
from tests import manifests

_numbers = itertools.count(1)


def uid() -> str:
    return f"uid-{next(_numbers)}"


def metadata(name: str, created: float = 0.0, **fields: Any) -> Object:
    return {
        "name": name,
        "namespace": "default",
        "uid": uid(),
        "creationTimestamp": timestamps.format_time(created),
        **fields,
    }


def template(image: str = "web:1", app: str = "web") -> Object:
    return {
        "metadata": {"labels": {"app": app}},
        "spec": {"containers": [{"name": "main", "image": image}]},
    }


def deployment(replicas: int = 3, image: str = "web:1", **spec: Any) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": metadata("web", generation=1),
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": "web"}},
            "template": template(image),
            "strategy": {
                "type": "RollingUpdate",
                "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"},
            },
            "revisionHistoryLimit": 10,
            "progressDeadlineSeconds": 600,
            **spec,
        },
    }


def replica_set(
    name: str = "web-1",
    size: int = 3,
    available: int | None = None,
    image: str = "web:1",
    owner: Object | None = None,
    created: float = 0.0,
    annotations: dict[str, str] | None = None,
) -> Object:
    ready = size if available is None else available
    fields: Object = {"annotations": annotations or {}, "generation": 1}
    if owner is not None:
        fields["ownerReferences"] = [manifests.owner_reference(owner)]
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": metadata(name, created, **fields),
        "spec": {
            "replicas": size,
            "selector": {"matchLabels": {"app": "web"}},
            "template": template(image),
        },
        "status": {
            "replicas": size,
            "readyReplicas": ready,
            "availableReplicas": ready,
            "observedGeneration": 1,
        },
    }


pod = partial(
    manifests.pod,
    namespace="default",
    uid=lambda _: uid(),
    labels={"app": "web"},
    created=0.0,
    image="web:1",
    nodeName="node-1",
    phase="Running",
    address="10.0.0.1",
    ready=True,
    ready_at=0.0,
    restarts=0,
)


def service(name: str = "web", **spec: Any) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": metadata(name),
        "spec": {
            "type": "ClusterIP",
            "selector": {"app": "web"},
            "ports": [{"name": "http", "protocol": "TCP", "port": 80, "targetPort": 8080}],
            "ipFamilies": ["IPv4"],
            **spec,
        },
    }


def node(name: str = "node-1", ready: str = "True", **spec: Any) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": metadata(name),
        "spec": spec,
        "status": {
            "conditions": [{"type": "Ready", "status": ready}],
            "nodeInfo": {"containerRuntimeVersion": "podling://0.1.0"},
        },
    }
