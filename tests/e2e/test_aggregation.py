"""Aggregated API servers in pods, and Services in an added range, in real clusters."""

import ipaddress
import json
import os
import shutil
import sys
from pathlib import Path

import pytest

from podling.cluster.images import ImageTable
from podling.tools.harness.cluster import KubectlError, TestCluster
from tests.e2e.conftest import install_guestbook
from tests.e2e.waiting import fetch
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "queue-scaling"
SAMPLE_SERVER = os.environ.get("PODLING_SAMPLE_APISERVER", "")
"""The program of the Go module k8s.io/sample-apiserver."""
WARDLE = Path(__file__).with_name("wardle.yaml")


@pytest.mark.ci_root
@pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is not installed")
@pytest.mark.podling(replicas=1, nodes=1)
def test_workers_follow_the_length_of_their_queue(podling_cluster: TestCluster) -> None:
    def kubectl(*arguments: str) -> str:
        return podling_cluster.kubectl("--namespace=queue", *arguments)

    podling_cluster.kubectl("apply", "-k", str(EXAMPLE))
    api_service = "apiservice/v1beta1.external.metrics.k8s.io"
    kubectl("wait", "--for=condition=Available", api_service, "--timeout=80s")
    tasks = "/api/v1/namespaces/queue/services/queue:tasks/proxy"
    kubectl("create", "--raw", f"{tasks}/add?count=70", "-f", os.devnull)
    kubectl("wait", "--for=jsonpath={.spec.replicas}=4", "deployment/worker", "--timeout=80s")
    kubectl("wait", "--for=jsonpath={.spec.replicas}=1", "deployment/worker", "--timeout=80s")
    podling_cluster.kubectl("delete", "-k", str(EXAMPLE), "--ignore-not-found", "--timeout=80s")


@pytest.mark.release
@pytest.mark.podling(replicas=1, nodes=1)
def test_a_service_in_an_added_range_is_reachable(podling_cluster: TestCluster) -> None:
    def create(api_version: str, kind: str, spec: object) -> None:
        obj = {"apiVersion": api_version, "kind": kind, "metadata": {"name": "more"}, "spec": spec}
        podling_cluster.kubectl("create", "-f", "-", stdin=json.dumps(obj))

    with pytest.raises(KubectlError, match=r"cannot route 192\.0\.2\.0/24"):
        create("networking.k8s.io/v1", "ServiceCIDR", {"cidrs": ["192.0.2.0/24"]})
    first = ipaddress.ip_network(podling_cluster.launcher.load().network)[200 << 8]
    create("networking.k8s.io/v1", "ServiceCIDR", {"cidrs": [f"{first}/24"]})
    install_guestbook(podling_cluster, "default")
    spec = json.loads(podling_cluster.kubectl("get", "service/frontend", "-o=json"))["spec"]
    port = {"port": 8080, "targetPort": spec["ports"][0]["targetPort"]}
    create(
        "v1",
        "Service",
        {"clusterIP": str(first + 7), "selector": spec["selector"], "ports": [port]},
    )
    url = f"http://{first + 7}:8080"
    eventually(lambda: "Guestbook" in fetch(url), 60, lambda: f"{url} to show the page")


@pytest.mark.release
@pytest.mark.skipif(not SAMPLE_SERVER, reason="PODLING_SAMPLE_APISERVER is not set")
@pytest.mark.podling(replicas=3, nodes=1)
def test_the_sample_server_of_kubernetes_works(podling_cluster: TestCluster) -> None:
    kubectl, images = podling_cluster.kubectl, ImageTable(podling_cluster.launcher.layout)
    images.add("sample-apiserver", (SAMPLE_SERVER,))
    images.add("store", (sys.executable, "-m", "podling", "store"))
    kubectl("apply", "-f", str(WARDLE))
    api_service = "apiservice/v1alpha1.wardle.example.com"
    kubectl("wait", "--for=condition=Available", api_service, "--timeout=80s")

    def create(name: str, namespace: str, **metadata: object) -> None:
        typed = {"apiVersion": "wardle.example.com/v1alpha1", "kind": "Flunder"}
        obj = {**typed, "metadata": {"name": name, "namespace": namespace, **metadata}}
        kubectl("apply", "-f", "-", stdin=json.dumps(obj))

    def listed() -> list[str]:
        return kubectl("get", "flunders", "-A", "-o=jsonpath={.items[*].metadata.name}").split()

    kubectl("create", "namespace", "team")
    create("kept", "default")
    create("in-team", "team")
    uid = kubectl("create", "configmap", "owner", "-o=jsonpath={.metadata.uid}")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}
    create("owned", "default", ownerReferences=[owner])
    assert listed() == ["kept", "owned", "in-team"]
    assert "referenceType" in kubectl("explain", "flunders.spec")
    assert "referenceType" in kubectl("explain", "flunders.spec", "--output=plaintext-openapiv2")
    assert "ADDED" in kubectl(
        "get", "--raw", "/apis/wardle.example.com/v1alpha1/flunders?watch=1&timeoutSeconds=1"
    )

    # The sample server authorizes again, as the user that the front proxy names.
    with pytest.raises(KubectlError, match="Forbidden"):
        kubectl("get", "flunders", "--as=ann")
    kubectl("create", "role", "read", "--verb=list", "--resource=flunders.wardle.example.com")
    kubectl("create", "rolebinding", "read", "--role=read", "--group=team")
    assert "kept" in kubectl("get", "flunders", "--as=ann", "--as-group=team")

    kubectl("delete", "namespace/team", "configmap/owner", "--timeout=80s")
    eventually(lambda: listed() == ["kept"], 60, lambda: f"only one to remain of {listed()}")
