"""Python's three clients for Kubernetes, each at work as its users have it."""

import gc
import subprocess
import sys
from collections.abc import Iterator

import kr8s.objects
import lightkube
import pytest
from kubernetes import client, config, watch
from kubernetes.dynamic import DynamicClient
from lightkube.models.core_v1 import Container
from lightkube.resources.apps_v1 import Deployment
from lightkube.resources.core_v1 import ConfigMap, Pod

from podling.tools.harness.cluster import ClusterNamespace
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.filterwarnings("default"),  # theirs
]

SLEEPER = {"name": "main", "image": "python", "command": ["sleep", "1000"]}
CANDIDATE = """
import sys
from kubernetes import config
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

config.load_kube_config()
lock = LeaseLock("leader", sys.argv[1], sys.argv[2])
lead = lambda: print(sys.argv[2], "leads", flush=True)
LeaderElection(Config(lock, 3, 2, 1, lead, None)).run()
"""


def workload(name: str) -> dict[str, object]:
    """A Deployment of one pod that sleeps."""
    labels = {"app": name}
    spec = {"containers": [SLEEPER], "terminationGracePeriodSeconds": 0}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }


@pytest.fixture(scope="module", autouse=True)
def _collect_their_sockets() -> Iterator[None]:
    """Here, and not in a later test, for which a ResourceWarning is an error."""
    yield
    gc.collect()


@pytest.fixture
def official(podling_namespace: ClusterNamespace) -> Iterator[client.ApiClient]:
    with config.new_client_from_config(str(podling_namespace.kubeconfig)) as api:
        yield api


@pytest.mark.release
def test_the_official_client_watches_a_deployment_grow(
    official: client.ApiClient, podling_namespace: ClusterNamespace
) -> None:
    apps, name = client.AppsV1Api(official), podling_namespace.name
    apps.create_namespaced_deployment(name, workload("a"))
    apps.patch_namespaced_deployment_scale("a", name, {"spec": {"replicas": 2}})
    counts = []
    for event in watch.Watch().stream(
        apps.list_namespaced_deployment, name, label_selector="app=a", timeout_seconds=100
    ):
        counts.append(event["object"].status.ready_replicas or 0)
        if counts[-1] == 2:
            break
    assert counts == sorted(counts)
    pods = client.CoreV1Api(official).list_namespaced_pod(name).items
    assert {pod.metadata.owner_references[0].kind for pod in pods} == {"ReplicaSet"}
    with pytest.raises(client.ApiException) as error:
        apps.create_namespaced_deployment(name, workload("a"))
    assert error.value.reason == "Conflict"


@pytest.mark.ci
def test_the_official_client_applies_what_it_discovered(
    official: client.ApiClient, podling_namespace: ClusterNamespace
) -> None:
    maps = DynamicClient(official).resources.get(api_version="v1", kind="ConfigMap")
    name = podling_namespace.name
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "1"}}
    for manager in ("one", "two"):
        applied = maps.server_side_apply(body, namespace=name, field_manager=manager)
    assert {owner.manager for owner in applied.metadata.managedFields} == {"one", "two"}
    with pytest.raises(client.ApiException) as error:
        maps.server_side_apply(body | {"data": {"a": "2"}}, namespace=name, field_manager="two")
    assert error.value.status == 409
    seen = next(maps.watch(namespace=name, name="a", timeout=60))
    assert (seen["type"], seen["object"].data.a) == ("ADDED", "1")


@pytest.mark.release
def test_a_second_candidate_leads_once_the_first_is_gone(
    podling_namespace: ClusterNamespace,
) -> None:
    environment = podling_namespace.cluster.kubectl_environment()

    def candidate(name: str) -> subprocess.Popen[str]:
        command = [sys.executable, "-c", CANDIDATE, podling_namespace.name, name]
        return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)

    with candidate("first") as first:
        assert first.stdout is not None
        assert first.stdout.readline() == "first leads\n"
        with candidate("second") as second:
            first.kill()
            assert second.stdout is not None
            assert second.stdout.readline() == "second leads\n"
            second.kill()


@pytest.mark.ci
def test_kr8s_waits_scales_and_deletes(podling_namespace: ClusterNamespace) -> None:
    api = kr8s.api(kubeconfig=str(podling_namespace.kubeconfig))
    name = podling_namespace.name
    deployment = kr8s.objects.Deployment(workload("a"), namespace=name, api=api)
    deployment.create()
    deployment.wait("condition=Available", timeout=100)
    deployment.scale(2)
    eventually(lambda: len(deployment.pods()) == 2, 60, lambda: "two pods")
    deployment.label(tier="front")
    (found,) = api.get("deployments", namespace=name, label_selector={"tier": "front"})
    assert found.replicas == 2
    deployment.delete()
    deployment.wait("delete", timeout=60)


@pytest.mark.release
def test_lightkube_applies_waits_and_lists(podling_namespace: ClusterNamespace) -> None:
    kubeconfig = lightkube.KubeConfig.from_file(podling_namespace.kubeconfig)
    kube = lightkube.Client(
        config=kubeconfig, namespace=podling_namespace.name, field_manager="lightkube"
    )
    for _ in range(2):
        applied = kube.apply(Deployment.from_dict(workload("a")))
    assert applied.metadata.generation == 1
    kube.wait(Deployment, "a", for_conditions=["Available"])
    (pod,) = kube.list(Pod, labels={"app": "a"})
    assert isinstance(pod.spec.containers[0], Container)
    kube.create(ConfigMap.from_dict({"metadata": {"name": "b"}, "data": {"a": "1"}}))
    assert kube.get(ConfigMap, "b").data == {"a": "1"}
    kube.deletecollection(ConfigMap)
    with pytest.raises(lightkube.ApiError, match="not found"):
        kube.get(ConfigMap, "b")
