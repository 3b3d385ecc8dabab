"""Programs in three languages, and grpcurl, do their everyday tasks with nothing but gRPC."""

import json
import subprocess
from urllib.parse import urlsplit

import pytest

from tests.e2e import grpc_clients
from tests.e2e.grpc_clients import BUILT, COMMANDS, EXPECTED, FOREIGN

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@pytest.fixture
def server(podling_namespace, tmp_path):
    """The address of the kubeconfig's server. The credentials are in `tmp_path`."""
    cluster = podling_namespace.cluster
    path = f"/api/v1/namespaces/{podling_namespace.name}/serviceaccounts/default/token"
    token = cluster.api.request("POST", path, {})["status"]["token"]
    address = urlsplit(cluster.api.url).netloc
    grpc_clients.prepare(tmp_path, cluster.launcher.layout, address, token)
    return address


def run(*command, cwd=None):
    done = subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, timeout=400, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("language", [pytest.param("python", marks=pytest.mark.ci), *FOREIGN])
def test_a_client_does_all_tasks(language, server, podling_namespace, tmp_path, request):
    burst = 5000 if request.node.get_closest_marker("foreign") else 300
    name = podling_namespace.name
    printed = run(*COMMANDS[language], "tasks", server, tmp_path, name, str(burst))
    assert printed == EXPECTED.format(namespace=name, burst=burst)


@pytest.mark.foreign("grpc")
@pytest.mark.parametrize("by", ["certificate", "token"])
def test_grpcurl_applies_and_reads_an_object_as_text(by, server, podling_namespace, tmp_path):
    name = podling_namespace.name
    grant = "--clusterrole=edit", f"--serviceaccount={name}:default"
    podling_namespace.kubectl("create", "rolebinding", "grpcurl", *grant)
    identity = {
        "certificate": ("-cert", "admin.crt", "-key", "admin.key"),
        "token": ("-H", f"authorization: Bearer {(tmp_path / 'token').read_text()}"),
    }
    command = BUILT / "tools/bin/grpcurl", "-cacert", "ca.crt", *identity[by]

    def call(method, **fields):
        data = json.dumps({"namespace": name, **fields})
        method = f"podling.cluster.v1.Objects/{method}"
        return json.loads(run(*command, "-d", data, server, method, cwd=tmp_path))

    assert "podling.cluster.v1.Pods" in run(*command, server, "list", cwd=tmp_path).split()
    manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: note}\ndata: {text: hello}\n"
    assert call("Apply", manifests=manifest)["objects"][0]["created"]
    read = call("Get", kind={"api_version": "v1", "kind": "ConfigMap"}, name="note", as_text=True)
    assert json.loads(read["text"])["data"] == {"text": "hello"}
