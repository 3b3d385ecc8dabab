"""Programs in pods that speak to the API server as their service account."""

import json
import sys
from pathlib import Path

import pytest

from podling.tools.harness.cluster import ClusterNamespace
from tests import abilities

pytestmark = [pytest.mark.also_as_root, pytest.mark.ci, pytest.mark.e2e]

PROGRAM = """
from kubernetes import client, config
config.load_incluster_config()
review = client.AuthenticationV1Api().create_self_subject_review({})
print(review.status.user_info.username)
pods = client.CoreV1Api().list_namespaced_pod(open(
    "/var/run/secrets/kubernetes.io/serviceaccount/namespace").read())
print(*[pod.metadata.name for pod in pods.items])
"""


@abilities.needs(abilities.PRIVATE_MOUNTS)  # The clients read their token at a fixed path.
def test_clients_in_a_pod_find_and_trust_the_api_server(
    podling_namespace: ClusterNamespace,
) -> None:
    kubectl, namespace = podling_namespace.kubectl, podling_namespace.name
    kubectl("create", "serviceaccount", "viewer")
    account = f"--serviceaccount={namespace}:viewer"
    kubectl("create", "rolebinding", "viewer", "--clusterrole=view", account)
    programs = {
        "python": [sys.executable, "-c", PROGRAM],
        "kubectl": [str(Path(sys.executable).with_name("kubectl")), "get", "pods", "-o=name"],
    }
    containers = [
        {"name": name, "image": "python", "command": command} for name, command in programs.items()
    ]
    spec = {"serviceAccountName": "viewer", "restartPolicy": "Never", "containers": containers}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "inside"}, "spec": spec}
    kubectl("apply", "-f", "-", stdin=json.dumps(pod))
    kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/inside", "--timeout=60s")
    said = kubectl("logs", "inside", "-c", "python").split()
    assert said == [f"system:serviceaccount:{namespace}:viewer", "inside"]
    assert kubectl("logs", "inside", "-c", "kubectl").strip() == "pod/inside"
