"""What pods get from their machine, and what must not reach them."""

import json
import os
import socket
import stat

import pytest

from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]

SCRIPT = """
import socket, sys, dns.resolver
address = socket.getaddrinfo("host.podling.internal", int(sys.argv[1]))[0][4]
socket.socket().connect(address)
socket.create_connection(address, timeout=30)
resolver = dns.resolver.Resolver(configure=False)
resolver.nameservers = [socket.gethostbyname("kube-dns.kube-system.svc.cluster.local")]
for tcp in (False, True):
    resolver.resolve("kubernetes.default.svc.cluster.local.", tcp=tcp)
print("reached", resolver.nameservers[0])
"""


def test_names_modes_and_logs_do_not_depend_on_the_shell_or_the_directory(podling, tmp_path):
    before = os.umask(0o077)
    try:
        podling("up", "--replicas", "1", "--nodes", "1", "--network", "loopback")
    finally:
        os.umask(before)
    podling("kubectl", "-n", "kube-system", "wait", "--for=create", "service/kube-dns")
    with socket.create_server(("127.0.0.1", 0)) as server:
        command = ["python3", "-c", SCRIPT, str(server.getsockname()[1])]
        mount = {"name": "h", "mountPath": "/h"}
        spec = {
            "restartPolicy": "OnFailure",
            "containers": [
                {"name": "c", "image": "busybox", "command": command, "volumeMounts": [mount]}
            ],
            "volumes": [{"name": "h", "hostPath": {"path": str(tmp_path / "made")}}],
        }
        manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec}
        (tmp_path / "pod.json").write_text(json.dumps(manifest))
        podling("kubectl", "apply", "-f", str(tmp_path / "pod.json"))
        eventually(
            lambda: "Completed" in podling("kubectl", "get", "pod", "p"),
            30,
            lambda: podling("kubectl", "logs", "p"),
        )
    assert stat.S_IMODE((tmp_path / "made").stat().st_mode) == 0o755
    podling("down")
    moved = Shell(podling.root.rename(podling.root.with_name("moved")))
    try:
        moved("up")
        assert moved("kubectl", "logs", "p").strip().endswith(".0.10")
    finally:
        moved("down", "--purge")
