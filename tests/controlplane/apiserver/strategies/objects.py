"""One valid object per kind, as a client would send it."""

from functools import partial

from podling.kube.objects.meta import Object
from tests import manifests


def container(**fields: object) -> Object:
    return {"name": "main", "image": "web:1", **fields}


pod = partial(manifests.pod, namespace="default", image="web:1")


def deployment(**spec: object) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d", "namespace": "default"},
        "spec": {
            "selector": {"matchLabels": {"app": "web"}},
            "template": {
                "metadata": {"labels": {"app": "web"}},
                "spec": {"containers": [container()]},
            },
            **spec,
        },
    }


def service(**spec: object) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "s", "namespace": "default"},
        "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}], **spec},
    }


def plain(kind: str, name: str = "x", **fields: object) -> Object:
    return {"kind": kind, "metadata": {"name": name, "namespace": "default"}, **fields}
