"""Logs and commands of a real pod over gRPC, on its own port and on the REST port."""

import os
import queue
from random import Random
from urllib.parse import urlsplit

import grpc
import pytest
import yaml

from podling.cluster.network import addresses
from podling.controlplane.clusterpb import cluster_pb2, cluster_pb2_grpc
from podling.controlplane.clusterpb.cluster_pb2 import ExecRequest, ExecStart
from tests.e2e.shell import Kubectl
from tests.node.runtime.launched import marked
from tests.waiting import eventually

pytestmark = [pytest.mark.ci, pytest.mark.e2e]

SECONDS = 120
MANIFESTS = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - {name: main, image: busybox, command: [sh, -c, "echo one; echo two; exec sleep 600"]}
    - {name: side, image: busybox, command: [sleep, "600"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: edit}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: default}]
"""


def channels(namespace):
    """Yield a channel with a certificate to gRPC's port, and one with a token to the REST port."""
    launcher = namespace.cluster.launcher
    cluster, pki = launcher.load(), launcher.layout.root / "pki"
    files = [(pki / name).read_bytes() for name in ("ca.crt", "admin.key", "admin.crt")]
    yield grpc.secure_channel(addresses.grpc_target(cluster), grpc.ssl_channel_credentials(*files))
    token = yaml.safe_load(namespace.kubeconfig_for("default").read_text())["users"][0]["user"]
    credentials = grpc.composite_channel_credentials(
        grpc.ssl_channel_credentials(files[0]), grpc.access_token_call_credentials(token["token"])
    )
    yield grpc.secure_channel(urlsplit(cluster.api_url).netloc, credentials)


def start(pods, pod, *command, typed=()):
    def requests():
        yield ExecRequest(start=ExecStart(**pod, command=command))
        yield from (ExecRequest(stdin=piece) for piece in typed)

    return pods.Exec(requests(), SECONDS)


def check_logs(pods, pod):
    log = pods.Logs(cluster_pb2.LogsRequest(**pod, follow=True, as_text=True), SECONDS)
    text = ""
    while text != "one\ntwo\n":
        text += next(log).text
    log.cancel()
    last = pods.Logs(cluster_pb2.LogsRequest(**pod, tail_lines=1), SECONDS)
    assert [each.data for each in last] == [b"two\n"]


def check_commands(pods, pod):
    data = Random(1).randbytes(2_000_000)
    *output, last = start(pods, pod, "sh", "-c", "cat; echo no >&2; exit 3", typed=[data])
    assert b"".join(each.stdout for each in output) == data
    assert (b"".join(each.stderr for each in output), last.exit_code) == (b"no\n", 3)
    with pytest.raises(grpc.RpcError, match="executable file not found"):
        list(start(pods, pod, "no-such"))


def check_cancellation(pods, pod):
    """The commands have a child, and read nothing of the input that piles up before them."""
    seconds, typed = f"613.{os.getpid()}", queue.SimpleQueue()
    for _ in range(4):
        typed.put(bytes(1 << 20))
    script = f"sleep {seconds} & head -c 100000 >/dev/null; echo read; sleep {seconds}"
    call = start(pods, pod, "sh", "-c", script, typed=iter(typed.get, None))
    try:
        assert next(call).stdout == b"read\n"
        eventually(lambda: len(marked(f"sleep\0{seconds}")) == 2, SECONDS, lambda: "two commands")
    finally:
        call.cancel()
        typed.put(None)
    eventually(lambda: not marked(seconds), SECONDS, lambda: "the commands to be killed")


def test_logs_and_commands_on_both_ports(podling_namespace):
    kubectl = Kubectl(podling_namespace)
    assert kubectl("apply", "-f", "-", typed=MANIFESTS).returncode == 0
    assert kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=80s").returncode == 0
    pod = {"namespace": podling_namespace.name, "name": "web"}
    for channel in channels(podling_namespace):
        with channel:
            for check in check_logs, check_commands, check_cancellation:
                check(cluster_pb2_grpc.PodsStub(channel), pod)
