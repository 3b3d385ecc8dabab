"""Pods with one volume, and what is needed to set it up."""

import base64
from pathlib import Path
from typing import Any

from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import Sources
from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from tests.node.kubelet.builders import container_spec, pod

FACTS = PodFacts((), ("127.9.64.1",), {})
SOURCES = Sources(
    {
        ("ConfigMap", "settings"): {"data": {"a": "1", "b": "2"}},
        ("Secret", "login"): {"data": {"password": base64.b64encode(b"hunter2").decode()}},
    }
)


def volumes(root: Path) -> Volumes:
    return Volumes(root, NodeDirectories(root / "own", root / "log", root / "cluster"))


def with_volume(mount: Object | None = None, **volume: Any) -> Object:
    spec = container_spec(volumeMounts=[{"name": "v", "mountPath": "/v", **(mount or {})}])
    return pod(container=spec, volumes=[{"name": "v", **volume}])
