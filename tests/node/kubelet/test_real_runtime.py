"""The kubelet over Podling's own runtime: real processes, real sockets."""

import base64
import hashlib
import os
import signal
from pathlib import Path

import aiohttp
import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.node.kubelet.logs.container_logs import LogRequestError
from tests import abilities
from tests.node.kubelet.builders import CIDR, container_spec, pod, shell
from tests.node.kubelet.node_harness import Node, condition, phase_is, state_of

SERVER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        ok = os.path.exists(os.environ["READY"])
        self.send_response(200 if ok else 503)
        self.end_headers()
        self.wfile.write(os.environ["GREETING"].encode())
    def log_message(self, *args):
        print("asked", flush=True)
http.server.ThreadingHTTPServer((os.environ["POD_IP"], 8080), Handler).serve_forever()
"""


def pod_with(directory: Path, spec: Object, **more: object) -> Object:
    """A pod that shares a directory with the test."""
    mounts = [{"name": "shared", "mountPath": str(directory)}]
    volumes = [{"name": "shared", "hostPath": {"path": str(directory)}}]
    return pod(container={**spec, "volumeMounts": mounts}, volumes=volumes, **more)


@pytest.mark.ci
async def test_a_server_runs_is_probed_and_serves(real: Node, tmp_path: Path) -> None:
    ready = tmp_path / "ready"
    spec = container_spec(
        image="python",
        command=["python3", "-c"],
        args=[SERVER],
        env=[
            {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "GREETING", "value": "hello from $(POD_IP)"},
            {"name": "READY", "value": str(ready)},
        ],
        ports=[{"name": "http", "containerPort": 8080}],
        readinessProbe={"httpGet": {"port": "http"}, "periodSeconds": 1},
    )
    await real.create(pod_with(tmp_path, spec))
    running = await real.until_running()
    assert condition(running, "Ready") == "False"
    ready.touch()
    served = await real.until_pod(lambda p: condition(p, "Ready") == "True", "readiness")
    address = served["status"]["podIP"]
    assert address.startswith("127.1.66.")
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"http://{address}:8080/") as response,
    ):
        assert await response.text() == f"hello from {address}"


@pytest.mark.ci
async def test_output_and_exit_code_are_kept(real: Node) -> None:
    await real.create(pod(container=shell("echo out; echo err >&2; exit 3"), restartPolicy="Never"))
    failed = await real.until_pod(phase_is("Failed"), "the pod to fail")
    assert state_of(failed)["terminated"]["exitCode"] == 3
    assert real.kubelet is not None
    logs = real.kubelet._logs
    log = logs.find("default", "web", "app", previous=False)
    text = b"".join([piece async for piece in logs.read(log, logs.options({}))])
    assert sorted(text.splitlines()) == [b"err", b"out"]


@pytest.mark.ci
async def test_sigterm_comes_first_and_sigkill_after_the_grace_period(
    real: Node, tmp_path: Path
) -> None:
    told = tmp_path / "told"
    script = f"trap 'touch {told}' TERM; echo up; while true; do sleep 0.05; done"
    await real.create(pod_with(tmp_path, shell(script), terminationGracePeriodSeconds=600))
    await real.until_running()
    await real.until(lambda: _log_of(real, b"up"), "the trap to be set")
    await real.client.delete(kinds.POD, "web", "default")
    await real.until(told.exists, "SIGTERM to be seen")
    assert await real.pod() is not None
    await real.client.delete(kinds.POD, "web", "default", grace_period_seconds=1)
    await real.until_gone()


@pytest.mark.release
async def test_a_crashing_container_is_restarted(real: Node, tmp_path: Path) -> None:
    seen = tmp_path / "seen"
    await real.create(
        pod_with(tmp_path, shell(f"echo x >> {seen}; test $(wc -l < {seen}) -ge 3 && sleep 60"))
    )
    steady = await real.until_pod(
        lambda p: (
            p["status"].get("containerStatuses", [{}])[0].get("restartCount") == 2
            and "running" in state_of(p)
        ),
        "the third run",
    )
    assert steady["status"]["phase"] == "Running"


@pytest.mark.ci
async def test_exec_probes_and_hooks_run_in_the_container(real: Node, tmp_path: Path) -> None:
    started, stopped = tmp_path / "started", tmp_path / "stopped"
    lifecycle = {
        "postStart": {"exec": {"command": ["touch", str(started)]}},
        "preStop": {"exec": {"command": ["sh", "-c", f"echo $GREETING > {stopped}"]}},
    }
    spec = shell(
        "exec sleep 60",
        env=[{"name": "GREETING", "value": "bye"}],
        lifecycle=lifecycle,
        livenessProbe={
            "exec": {"command": ["test", "-e", str(started)]},
            "periodSeconds": 1,
            "timeoutSeconds": 30,
        },
    )
    await real.create(pod_with(tmp_path, spec, terminationGracePeriodSeconds=60))
    running = await real.until_running()
    await real.until_pod(lambda p: condition(p, "Ready") == "True", "readiness")
    assert started.exists()
    assert running["status"]["containerStatuses"][0]["restartCount"] == 0
    await real.client.delete(kinds.POD, "web", "default")
    await real.until_gone()
    assert stopped.read_text() == "bye\n"


@pytest.mark.ci
async def test_a_secrets_bytes_arrive_as_they_are(real: Node) -> None:
    """Upstream, an environment may hold any but a zero byte."""
    key = bytes(range(1, 256))
    secret = {"metadata": {"name": "key"}, "data": {"KEY": base64.b64encode(key).decode()}}
    await real.client.create(kinds.SECRET, secret, "default")
    checksum = f"{hashlib.sha256(key).hexdigest()}  -\n"
    spec = shell(
        'for each in "$KEY" "$OWN" "$0"; do printf %s "$each" | sha256sum; done; exit 1',
        args=["$(KEY)"],
        env=[{"name": "OWN", "valueFrom": {"secretKeyRef": {"name": "key", "key": "KEY"}}}],
        envFrom=[{"secretRef": {"name": "key"}}],
        terminationMessagePolicy="FallbackToLogsOnError",
    )
    await real.create(pod(container=spec, restartPolicy="Never"))
    failed = await real.until_pod(phase_is("Failed"), "the pod to end")
    assert state_of(failed)["terminated"]["message"] == 3 * checksum


@pytest.mark.release
async def test_a_pod_without_anything_to_run_waits_with_a_reason(real: Node) -> None:
    await real.create(pod(image="127.0.0.1:1/unknown:1"))
    waiting = await real.until_pod(
        lambda p: (
            bool(state_of(p).get("waiting", {}).get("message"))
            if p.get("status", {}).get("containerStatuses")
            else False
        ),
        "a reason",
    )
    assert waiting["status"]["phase"] == "Pending"
    state = state_of(waiting)["waiting"]
    assert state["reason"] in ("ErrImagePull", "ImagePullBackOff")
    assert "127.0.0.1:1/unknown:1" in state["message"]


@pytest.mark.release
async def test_config_maps_are_mounted_and_follow_their_object(real: Node) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "settings", "namespace": "default"},
        "data": {"colour": "blue"},
    }
    await real.client.create(kinds.CONFIG_MAP, config_map)
    script = "old=; while true; do new=$(cat /etc/settings/colour); "
    script += 'test "$new" = "$old" || echo "$new"; old=$new; sleep 0.02; done'
    spec = shell(script, volumeMounts=[{"name": "v", "mountPath": "/etc/settings"}])
    await real.create(
        pod(container=spec, volumes=[{"name": "v", "configMap": {"name": "settings"}}])
    )
    await real.until(lambda: _log_of(real, b"blue"), "the first colour")
    patch = {"data": {"colour": "green"}}
    await real.client.patch(kinds.CONFIG_MAP, "settings", patch, "default")
    await real.until(lambda: _log_of(real, b"green"), "the second colour")


@pytest.mark.release
@pytest.mark.parametrize(
    ("script", "policy", "message"),
    [
        ("echo no disk > /dev/termination-log", "File", "no disk\n"),
        ("echo said; yes | head -c 9000 > /dev/termination-log", "File", "y\n" * 2048),
        ("echo said >&2", "File", None),
        ("echo said >&2", "FallbackToLogsOnError", "said\n"),
        ("echo said; echo no disk > /dev/termination-log", "FallbackToLogsOnError", "no disk\n"),
    ],
)
async def test_a_container_says_why_it_ended_and_leaves_nothing_on_the_host(
    real: Node, script: str, policy: str, message: str | None
) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    before = set(os.listdir("/dev"))
    spec = shell(
        f"{script}; exit 1",
        terminationMessagePath="/dev/termination-log",
        terminationMessagePolicy=policy,
    )
    await real.create(pod(container=spec, restartPolicy="Never"))
    failed = await real.until_pod(phase_is("Failed"), "the pod to fail")
    assert state_of(failed)["terminated"].get("message") == message
    await real.client.delete(kinds.POD, "web", "default")
    await real.until_gone()
    assert "termination-log" not in set(os.listdir("/dev")) - before
    pods = real.directory / "kubelet" / "pods"
    await real.until(lambda: not any(pods.iterdir()), "the pod's files to be removed")


@pytest.mark.ci
async def test_a_restarted_kubelet_sees_the_exit_of_a_process_it_did_not_start(
    real: Node, tmp_path: Path
) -> None:
    pid_file = tmp_path / "pid"
    await real.create(
        pod_with(
            tmp_path,
            shell(f"echo $$$$ > {pid_file}; exec sleep 60"),
            hostPID=True,
            restartPolicy="Never",
        )
    )
    await real.until_running()
    pid = int(await real.until(lambda: pid_file.exists() and pid_file.read_text(), "its pid"))
    await real.stop_kubelet()
    await real.ready_with(CIDR)
    os.kill(pid, signal.SIGTERM)
    failed = await real.until_pod(phase_is("Failed"), "the exit")
    assert state_of(failed)["terminated"]["exitCode"] == 143


@pytest.mark.release
async def test_twenty_pods_run_at_once(real: Node) -> None:
    for number in range(20):
        await real.create(pod(name=f"p{number}", container=shell("exec sleep 60")))
    for number in range(20):
        await real.until_running(f"p{number}")
    for number in range(20):
        running = await real.pod(f"p{number}")
        assert running is not None and "running" in state_of(running)


async def _log_of(real: Node, text: bytes) -> bool:
    assert real.kubelet is not None
    logs = real.kubelet._logs
    try:
        log = logs.find("default", "web", "app", previous=False)
    except LogRequestError as error:
        assert "waiting to start" in str(error) or "does not exist" in str(error)
        return False
    return text in b"".join([piece async for piece in logs.read(log, logs.options({}))])


@pytest.mark.release
async def test_what_pods_use_is_measured(real: Node) -> None:
    """A busy pod uses about a core, or what the machine has left for it; a sleeping one nothing."""
    certificates = real.certificates
    for name, script in (("busy", "while :; do :; done"), ("idle", "exec sleep 1000")):
        await real.create(pod(name=name, container=shell(script)))
        await real.until_ready(name)
    assert real.kubelet is not None
    connector = aiohttp.TCPConnector(ssl=certificates.client_context(certificates.api_server))
    url = f"https://127.0.0.1:{real.kubelet.port}/stats/summary"
    async with (
        aiohttp.ClientSession(connector=connector) as session,
        session.get(url) as answer,
    ):
        summary = await answer.json()
    used = {each["podRef"]["name"]: each for each in summary["pods"]}
    assert used["busy"]["cpu"]["usageNanoCores"] > 10 * used["idle"]["cpu"]["usageNanoCores"]
    assert used["idle"]["containers"][0]["memory"]["workingSetBytes"] > 0
    total = sum(each["cpu"]["usageNanoCores"] for each in summary["pods"])
    assert summary["node"]["cpu"]["usageNanoCores"] >= total


@pytest.mark.release
async def test_a_pod_finds_itself_and_its_host_aliases(real: Node) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    spec = shell("getent -s files hosts $(hostname) db.local >/dev/termination-log")
    aliases = [{"ip": "127.0.0.9", "hostnames": ["db.local"]}]
    await real.create(pod(container=spec, restartPolicy="Never", hostAliases=aliases))
    ended = await real.until_pod(phase_is("Succeeded"), "its end")
    found = state_of(ended)["terminated"]["message"].split()
    assert found == [ended["status"]["podIP"], "web", "127.0.0.9", "db.local"]


@pytest.mark.release
async def test_a_pod_whose_events_are_merged_runs_each_container_once(real: Node) -> None:
    specs = [shell(f"exit {n}", name=f"c{n}") for n in range(20)]
    await real.create(pod(containers=specs, restartPolicy="Never"))
    ended = await real.until_pod(phase_is("Failed"), "the end of all containers")
    found = {
        each["name"]: (each["state"]["terminated"]["exitCode"], each["restartCount"])
        for each in ended["status"]["containerStatuses"]
    }
    assert found == {f"c{n}": (n, 0) for n in range(20)}
