"""The volumes of a node whose directory is inside a cluster's."""

from pathlib import Path

from podling.node.kubelet.volumes.volume_types import NodeDirectories
from podling.node.kubelet.volumes.volumes import Volumes
from tests.node.kubelet.volumes.builders import FACTS, SOURCES

BOTH_WAYS = {"mountPropagation": "Bidirectional"}


def node(cluster: Path) -> Volumes:
    (cluster / "kubelet").mkdir(exist_ok=True)
    directories = NodeDirectories(cluster / "own", cluster / "log", cluster, secrets_in_memory=True)
    return Volumes(cluster / "kubelet", directories)


def start(volumes: Volumes, pod: dict, *, set_up: bool = True) -> Path:
    if set_up:
        volumes.set_up(pod, SOURCES, FACTS)
    with volumes.mounts(pod, pod["spec"]["containers"][0], {}) as (mount,):
        return Path(mount.host_path)
