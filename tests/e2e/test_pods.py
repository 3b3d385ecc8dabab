"""What pods can do to a whole cluster, and what they cannot."""

import json
import os
from functools import partial
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import shim_of
from podling.tools.harness.cluster import ClusterNamespace
from tests import abilities, manifests
from tests.waiting import eventually

pytestmark = [pytest.mark.also_as_root, pytest.mark.e2e, pytest.mark.podling(replicas=3, nodes=3)]

ESTABLISHED = "01"
VOLUMES = 35
CONNECTIONS_MAX = 24
"""Four informers, four watches for all volumes, and what is written at the same time."""


pod = partial(manifests.pod, terminationGracePeriodSeconds=1)


def apply(namespace: ClusterNamespace, *objects: object) -> None:
    whole = {"apiVersion": "v1", "kind": "List", "items": objects}
    namespace.kubectl("apply", "-f", "-", stdin=json.dumps(whole))


def connections(layout: Layout, process: str) -> int:
    """How many TCP connections a process of the cluster has made or accepted."""
    pid = json.loads(layout.lock(process).read_text())["pid"]
    opened = set()
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        try:
            opened.add(os.readlink(entry))
        except FileNotFoundError:
            continue  # closed meanwhile
    lines = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:]]
    return sum(line[3] == ESTABLISHED and f"socket:[{line[9]}]" in opened for line in lines)


@pytest.mark.release
def test_a_pod_sees_its_own_files_and_not_the_clusters_keys(
    podling_namespace: ClusterNamespace,
) -> None:
    """Also with a volume at or below /tmp, below which a test's cluster has its folder."""
    layout = podling_namespace.cluster.launcher.layout
    look = f"ls {layout.key('ca')} {layout.kubeconfig} 2>&1 | grep -c 'No such file'; echo a > a"
    command = ("sh", "-c", f"{look}; cat $HOME/a")
    paths = {"over": "/tmp", "beside": "/tmp/a/b", "above": str(layout.root.parent)}
    apply(
        podling_namespace,
        pod("plain", command=command, restartPolicy="Never"),
        *(
            pod(
                name,
                command=command,
                restartPolicy="Never",
                volumes=[{"name": "tmp", "emptyDir": {}}],
                volumeMounts=[{"name": "tmp", "mountPath": path}],
            )
            for name, path in paths.items()
        ),
    )
    for name in ("plain", *paths):
        podling_namespace.kubectl(
            "wait", "--for=jsonpath={.status.phase}=Succeeded", f"pod/{name}", "--timeout=80s"
        )
        assert podling_namespace.kubectl("logs", name) == "2\na\n"


@pytest.mark.ci
def test_no_container_can_change_the_executable_of_its_shim(
    podling_namespace: ClusterNamespace,
) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    executable = Path(f"/proc/{podling_namespace.cluster.launcher.pid(shim_of('node-1'))}/exe")
    assert executable.exists()
    assert not os.access(executable, os.W_OK)


@pytest.mark.release
def test_a_node_keeps_a_handful_of_connections_whatever_its_pods_mount(
    podling_namespace: ClusterNamespace,
) -> None:
    layout = podling_namespace.cluster.launcher.layout
    objects: list[object] = []
    for name in ("one", "other"):
        keys = [f"{name}-{number}" for number in range(VOLUMES)]
        objects += [
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": key}} for key in keys
        ]
        volumes = [{"name": key, "configMap": {"name": key}} for key in keys]
        mounts = [{"name": key, "mountPath": f"/volumes/{key}"} for key in keys]
        command = ("sleep", "1000")
        objects.append(
            pod(name, command=command, nodeName="node-1", volumes=volumes, volumeMounts=mounts)
        )
    apply(podling_namespace, *objects)
    podling_namespace.kubectl("wait", "--for=condition=Ready", "pod", "--all", "--timeout=80s")
    assert connections(layout, "node-1") <= CONNECTIONS_MAX


@pytest.mark.release
def test_a_release_that_crashes_at_once_takes_no_healthy_pod_away(
    podling_namespace: ClusterNamespace,
) -> None:
    podling_namespace.kubectl(
        "create", "deployment", "web", "--image=busybox", "--", "sleep", "1000"
    )
    podling_namespace.kubectl("rollout", "status", "deployment/web", "--timeout=80s")
    healthy = podling_namespace.kubectl("get", "pods", "-o", "name").strip()
    crash = [
        {"op": "replace", "path": "/spec/template/spec/containers/0/command", "value": ["false"]}
    ]
    podling_namespace.kubectl("patch", "deployment", "web", "--type=json", "-p", json.dumps(crash))
    eventually(
        lambda: "CrashLoopBackOff" in podling_namespace.kubectl("get", "pods"),
        60,
        lambda: "the new pod to be seen crashing",
    )
    ready = 'jsonpath={.status.conditions[?(@.type=="Ready")].status}'
    assert podling_namespace.kubectl("get", healthy, "-o", ready) == "True"
