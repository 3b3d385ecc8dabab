"""A channel outlives the token with which it began."""

import asyncio
import json
import shutil

import grpc
import pytest

from podling.connect import grpc_channel
from podling.connect.kubeconfigs import Token
from podling.connect.pods import TokenFile
from podling.controlplane.clusterpb.cluster_pb2 import StatusRequest
from podling.controlplane.clusterpb.cluster_pb2_grpc import ClusterStub
from tests.controlplane.apiserver.api import PATIENCE
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports
from tests.controlplane.apiserver.server import HOST
from tests.kube.client.kubeconfigs import document, parse, plugin


def test_a_pods_token_follows_its_file_and_outlasts_a_gap(tmp_path):
    file = tmp_path / "token"
    file.write_text("first\n")
    token = TokenFile(file)
    assert token() == "first"
    file.write_text("second")
    assert token() == "second"
    file.unlink()
    assert token() == "second"


def test_a_plugin_runs_again_only_when_its_token_has_expired(tmp_path):
    def issue(**status):
        (tmp_path / "answer").write_text(json.dumps({"status": status}))

    issue(token="first", expirationTimestamp="1970-01-01T00:01:00Z")
    now = 59
    token = Token(parse({}, plugin(f"cat {tmp_path}/answer")), lambda: now)
    issue(token="second")
    assert token() == "first"
    now = 60
    assert token() == "second"
    issue(token="third")
    assert token() == "second"


def as_pod(ports, folder, monkeypatch):
    shutil.copy(ports.certificates.path("ca.crt"), folder)
    monkeypatch.setattr("podling.connect.pods.ACCOUNT", folder)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", HOST)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(ports.http.port))


def with_plugin(ports, folder, monkeypatch):
    """Each token of this plugin has expired when the next call is made."""
    cluster = {
        "server": f"https://{HOST}:{ports.http.port}",
        "certificate-authority": str(ports.certificates.path("ca.crt")),
    }
    status = {"token": "%s", "expirationTimestamp": "2000-01-01T00:00:00Z"}
    user = plugin(f"printf '{json.dumps({'status': status})}' $(cat {folder}/token)")
    (folder / "config").write_text(json.dumps(document(cluster, user)))
    monkeypatch.setenv("KUBECONFIG", str(folder / "config"))


@pytest.mark.parametrize("sign_in", [as_pod, with_plugin])
async def test_each_call_of_a_channel_has_the_current_token(sign_in, tmp_path, monkeypatch):
    for name in ("KUBECONFIG", "PODLING_DIR"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    token = tmp_path / "token"
    token.write_text("admin")

    def codes(*tokens):
        with grpc_channel(options={"grpc.ssl_target_name_override": HOST}) as channel:
            for each in tokens:
                token.write_text(each)
                status = ClusterStub(channel).Status
                yield status.future(StatusRequest(), PATIENCE, wait_for_ready=True).code()

    async with both_ports() as ports:
        sign_in(ports, tmp_path, monkeypatch)
        calls = codes("admin", "revoked", "bob")  # They block, and the server needs the loop.
        found = await asyncio.get_running_loop().run_in_executor(None, list, calls)
    assert found == [grpc.StatusCode.OK, grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.OK]
