"""Into running pods with programs that we did not write: exec, attach, cp, port-forward."""

import os
import pty
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from podling.tools.harness.cluster import ClusterNamespace
from tests.e2e.shell import Kubectl
from tests.e2e.waiting import fetch
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = [pytest.mark.also_as_root, pytest.mark.e2e]

POD = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: main
      image: busybox
      command: [sh, -c, "echo hello > index.html; exec python3 -m http.server 8080 --bind $POD_IP"]
      env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
      readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
"""
SPDY = {"KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false", "KUBECTL_PORT_FORWARD_WEBSOCKETS": "false"}
OFFICIAL = r"""
import sys
from kubernetes import client, config
from kubernetes.stream import portforward, stream
config.load_kube_config()
api, where = client.CoreV1Api(), ("web", sys.argv[1])
shell = stream(api.connect_get_namespaced_pod_exec, *where, command=["sh"], stdin=True, stdout=True,
               stderr=True, tty=False, _preload_content=False)
shell.write_stdin("echo one; exit 9\n")
shell.run_forever(timeout=60)
print(shell.read_stdout(), shell.returncode)
forwarded = portforward(api.connect_get_namespaced_pod_portforward, *where, ports="8080")
connection = forwarded.socket(8080)
connection.setblocking(True)
connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
answer = b"".join(iter(lambda: connection.recv(4096), b""))
print(answer.partition(b"\r\n\r\n")[2].decode(), end="")
"""
COPYING = r"""
import io, sys, tarfile
from kubernetes import client, config
from kubernetes.stream import stream
config.load_kube_config()
for number in range(10):
    copy = stream(client.CoreV1Api().connect_get_namespaced_pod_exec, "web", sys.argv[1],
                  command=["tar", "-xmf", "-"], stdin=True, stdout=True, stderr=True, tty=False,
                  _preload_content=False)
    with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w") as files:
        files.addfile(tarfile.TarInfo(f"copy-{number}"))
    copy.write_stdin(archive.getvalue().decode())
    copy.close()
"""
KR8S = r"""
import sys, urllib.request
from kr8s.objects import Pod
web = Pod.get("web", namespace=sys.argv[1])
done = web.exec(["sh", "-c", "echo one; exit 9"], check=False)
print(done.stdout.decode(), done.returncode)
with web.portforward(remote_port=8080, local_port=int(sys.argv[2])) as port:
    print(urllib.request.urlopen(f"http://127.0.0.1:{port}").read().decode(), end="")
"""


@pytest.fixture
def kubectl(podling_namespace: ClusterNamespace) -> Iterator[Kubectl]:
    """With a pod `web` that is ready."""
    runner = Kubectl(podling_namespace)
    assert runner("apply", "-f", "-", typed=POD).returncode == 0
    waited = runner("wait", "--for=condition=Ready", "pod/web", "--timeout=80s")
    assert waited.returncode == 0, waited.stderr
    yield runner


@pytest.mark.ci
@pytest.mark.parametrize("environment", [{}, SPDY], ids=["websocket", "spdy"])
def test_exec_and_port_forward(kubectl: Kubectl, environment: dict[str, str]) -> None:
    ended = kubectl("exec", "web", "--", "sh", "-c", "echo a; echo b >&2; exit 3", **environment)
    assert (ended.stdout, ended.returncode) == ("a\n", 3)
    assert ended.stderr == "b\ncommand terminated with exit code 3\n"
    ended = kubectl("exec", "-i", "web", "--", "cat", typed="typed", **environment)
    assert (ended.stdout, ended.returncode) == ("typed", 0)
    files = [f"file-{number}" for number in range(9000)]
    ended = kubectl("exec", "web", "--", "echo", *files, **environment)
    assert (ended.stdout.split(), ended.stderr) == (files, "")
    forward = ("port-forward", "-v=6", "pod/web", ":8080")
    with kubectl.start(*forward, environment=environment, stderr=subprocess.STDOUT) as forwarding:
        assert forwarding.stdout is not None
        try:
            said = ""
            while not (line := forwarding.stdout.readline()).startswith("Forwarding from"):
                assert line, said
                said += line
            # A WebSocket begins with a GET; kubectl would fall back to SPDY without a word.
            (upgrade,) = [each for each in said.splitlines() if '/portforward"' in each]
            assert ('verb="POST"' if environment else 'verb="GET"') in upgrade
            address = line.split()[2]
            assert [fetch(f"http://{address}") for _ in range(3)] == ["hello\n"] * 3
        finally:
            forwarding.kill()


@pytest.mark.release
def test_files_are_copied_there_and_back(kubectl: Kubectl, tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(os.urandom(2_000_000))
    folder = kubectl("exec", "web", "--", "pwd").stdout.strip()
    assert kubectl("cp", str(tmp_path / "a"), f"web:{folder}/b").returncode == 0
    assert kubectl("cp", f"web:{folder}/b", str(tmp_path / "c")).returncode == 0
    assert (tmp_path / "a").read_bytes() == (tmp_path / "c").read_bytes()


@pytest.mark.release
def test_run_with_input_and_with_a_terminal(kubectl: Kubectl) -> None:
    run = ["run", "--rm", "--restart=Never", "--image=busybox", "--command"]
    ended = kubectl(*run, "-i", "one", "--", "sh", typed="echo got it; exit 5\n")
    assert ("got it\n" in ended.stdout, ended.returncode) == (True, 5), ended
    ours, theirs = pty.openpty()
    with kubectl.start(
        "exec", "-it", "web", "--", "sh", stdin=theirs, stdout=theirs, stderr=theirs
    ) as shell:
        os.close(theirs)
        os.write(ours, b"test -t 0 && exit 7\n")
        assert shell.wait(60) == 7
    os.close(ours)


@pytest.mark.release
def test_run_attaches_a_terminal(podling_namespace: ClusterNamespace) -> None:
    run = ["run", "-it", "--rm", "--restart=Never", "--image=busybox", "one", "--command", "--"]
    script = "test -t 0 && read -r code && exit $code"
    ours, theirs = pty.openpty()
    with Kubectl(podling_namespace).start(
        *run, "sh", "-c", script, stdin=theirs, stdout=theirs, stderr=theirs
    ) as shell:
        os.close(theirs)
        os.write(ours, b"7\n")
        assert shell.wait(120) == 7
    os.close(ours)


@pytest.mark.release
def test_a_command_finishes_its_work_after_its_client_is_killed(kubectl: Kubectl) -> None:
    script = "echo $$; until [ -e go ]; do sleep 0.1; done; touch finished"
    with kubectl.start("exec", "web", "--", "sh", "-c", script) as running:
        assert running.stdout is not None
        exists = ("exec", "web", "--", "test", "-e", f"/proc/{int(running.stdout.readline())}")
        running.kill()
    assert kubectl("exec", "web", "--", "touch", "go").returncode == 0
    eventually(lambda: kubectl(*exists).returncode == 1, 60, lambda: "the command to end")
    assert kubectl("exec", "web", "--", "test", "-e", "finished").returncode == 0


@pytest.mark.release
@pytest.mark.parametrize("program", [OFFICIAL, KR8S], ids=["official", "kr8s"])
def test_python_clients(
    kubectl: Kubectl, podling_namespace: ClusterNamespace, program: str
) -> None:
    """In processes of their own, as they leave sockets open."""
    ended = subprocess.run(
        [sys.executable, "-c", program, podling_namespace.name, str(*free_ports(1))],
        env={**os.environ, "KUBECONFIG": str(podling_namespace.kubeconfig)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert ended.stdout == "one\n 9\nhello\n", ended.stderr


@pytest.mark.release
def test_files_arrive_if_the_official_client_closes_at_once(
    kubectl: Kubectl, podling_namespace: ClusterNamespace
) -> None:
    """Ansible's `k8s_cp` copies this way."""
    environment = {**os.environ, "KUBECONFIG": str(podling_namespace.kubeconfig)}
    command = [sys.executable, "-c", COPYING, podling_namespace.name]
    subprocess.run(command, env=environment, timeout=120, check=True)
    eventually(
        lambda: kubectl("exec", "web", "--", "ls").stdout.count("copy-") == 10,
        60,
        lambda: "all ten files to arrive",
    )
