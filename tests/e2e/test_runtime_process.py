"""`podling runtime`, judged by crictl and by critest (sigs.k8s.io/cri-tools)."""

import asyncio
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.cripb.api_pb2_grpc import RuntimeServiceStub
from tests import abilities
from tests.e2e.go_programs import go_program
from tests.e2e.shell import PODLING
from tests.node.images.made_images import MadeImage, image, layer, link, programs
from tests.node.images.registry import serving
from tests.node.runtime.launched import marked
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

CANNOT_PASS = {
    # It names the digest of an image on gcr.io, which no image made here can have.
    "public image with digest should be pulled and removed [Conformance]",
}
PASSING = 127
"""critest skips what it finds unsupported, so that none failed says too little."""


@pytest.fixture
def folder() -> Iterator[Path]:
    """Short enough for a socket."""
    with tempfile.TemporaryDirectory(prefix="rt-") as path:
        yield Path(path)


@contextlib.contextmanager
def runtime(folder: Path) -> Iterator[tuple[subprocess.Popen[bytes], RuntimeServiceStub]]:
    options = [("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 100)]
    with (
        subprocess.Popen([PODLING, "--dir", folder, "runtime"]) as process,
        grpc.insecure_channel(f"unix:{folder}/runtime/cri.sock", options) as channel,
    ):
        try:
            client = RuntimeServiceStub(channel)
            client.Version(cri.VersionRequest(), timeout=60, wait_for_ready=True)
            yield process, client
        finally:
            process.terminate()


@pytest.mark.release
def test_containers_outlive_a_crash_and_end_with_a_stop(folder: Path) -> None:
    seconds = f"600.{os.getpid()}"
    with runtime(folder) as (process, client):
        pod = {"metadata": {"name": "a", "uid": "a"}}
        sandbox = client.RunPodSandbox(cri.RunPodSandboxRequest(config=pod)).pod_sandbox_id
        config = {"metadata": {"name": "a"}, "image": {"image": "busybox"}}
        request = cri.CreateContainerRequest(pod_sandbox_id=sandbox[:13], config=config)
        request.config.command.extend([b"sleep", seconds.encode()])
        short_id = client.CreateContainer(request).container_id[:13]  # As crictl prints it.
        client.StartContainer(cri.StartContainerRequest(container_id=short_id))
        second = subprocess.run(process.args, capture_output=True, text=True, check=False)
        assert "another runtime serves it" in second.stderr
        process.kill()
    with runtime(folder) as (process, client):
        command = cri.ExecSyncRequest(container_id=short_id, cmd=["echo", "here"])
        assert client.ExecSync(command).stdout == b"here\n"
        assert marked(f"sleep\0{seconds}")
    assert (process.returncode, marked(f"sleep\0{seconds}")) == (0, [])


@pytest.mark.foreign("critest")
def test_crictl(folder: Path) -> None:
    program = [go_program("crictl"), "-t", "60s", "-r", f"unix://{folder}/runtime/cri.sock"]

    def crictl(line: str) -> str:
        return subprocess.check_output([*program, *line.split()], cwd=folder, text=True)

    pod = {"metadata": {"name": "a", "namespace": "b", "uid": "c"}, "log_directory": str(folder)}
    container = {
        "metadata": {"name": "web"}, "image": {"image": "busybox"}, "log_path": "web.log",
        "command": ["sh", "-c", "echo up; exec sleep 600"],
    }  # fmt: skip
    (folder / "pod.json").write_text(json.dumps(pod))
    (folder / "container.json").write_text(json.dumps(container))
    with runtime(folder):
        short_id = crictl("run container.json pod.json")[:13]
        eventually(lambda: crictl(f"logs {short_id}") == "up\n", 60, lambda: "its log")
        assert crictl(f"exec {short_id} echo here") == "here\n"
        for line in (f"ps --id {short_id}", f"stats {short_id}", f"inspect {short_id}"):
            assert "web" in crictl(line)
        assert "RuntimeReady" in crictl("info")
        crictl("rmp --all --force")
        assert crictl("ps --all --quiet") == ""


def critest_images() -> dict[str, MadeImage]:
    """Stand-ins for those that critest pulls, made of this machine's busybox and nginx."""
    applets = set(subprocess.check_output(["busybox", "--list"], text=True).split())
    real = ("busybox", "nginx", "pgrep", "ipcs", "ls")
    # Debian's shell runs applets without looking at /bin, which critest masks: rename that one.
    busybox = Path(shutil.which("busybox")).read_bytes().replace(b"\0ls\0ls", b"\0lr\0ls")
    files = {
        "bin/busybox": busybox,
        **{f"bin/{name}": link(f"bin/{name}", "busybox") for name in sorted(applets - {*real})},
        "etc/passwd": b"root:x:0:0::/:\nwww-data:x:33:33::/:\nnobody:x:65534:65534::/:\n"
        b"default-user:x:1000:1000::/:\n",
        "etc/group": b"root:x:0:\nnogroup:x:65534:\ngroup-defined-in-image:x:50000:default-user\n",
        "var/run": None,
        "var/lib/nginx": None,
    }
    base = [programs(*real), layer(files)]

    def shell(script: str, *layers: bytes, **config: str) -> MadeImage:
        return image([*base, *layers], Cmd=["sh", "-c", script], **config)

    def server(port: int) -> MadeImage:
        text = b"daemon off; pid /var/run/nginx.pid; events {} http { access_log off; "
        text += b"server { listen %d; return 200; } }" % port
        return shell("echo httpd; exec nginx -e stderr", layer({"etc/nginx/nginx.conf": text}))

    setuid = programs("id", mode=0o4755)
    users = {
        "user-uid": "1002", "user-username": "www-data", "user-uid-group": "1003:1003",
        "user-username-group": "www-data:www-data", "predefined-group": "1000",
    }  # fmt: skip
    tagged = ("latest:latest", "tag:test", "tag:all", "1:latest", "2:latest", "3:latest")
    prefix = "k8s-staging-cri-tools/test-image-"
    return {
        "pause:3.9": shell("sleep 1000"),
        "e2e-test-images/busybox:1.29-2": shell("sh"),
        "e2e-test-images/nginx:1.14-2": server(80),
        "e2e-test-images/httpd:2.4.39-4": server(80),
        "e2e-test-images/nonewprivs:1.3": shell("echo Effective uid: $(/bin/id -u)", setuid),
        "k8s-staging-cri-tools/hostnet-nginx-amd64:latest": server(12003),
        **{f"{prefix}{name}:latest": shell("sh", User=user) for name, user in users.items()},
        **{f"{prefix}{name}": shell(f"echo {name}") for name in tagged},
        **dict.fromkeys((f"{prefix}tags:{tag}" for tag in "123"), shell("echo tags")),
    }


@pytest.mark.foreign("critest")
@pytest.mark.timeout(1200)
def test_critest(folder: Path) -> None:
    """In namespaces of its own, as critest mounts, and opens ports. `-s` shows the counts."""
    critest = go_program("critest")
    abilities.require(abilities.MACHINES)
    if not all(map(shutil.which, ("busybox", "nginx"))):
        pytest.skip("needs busybox and nginx")
    unshare = ["unshare", "--net", "--mount", "--ipc", "--uts"]
    subprocess.run([*unshare, sys.executable, "-m", __name__, critest, folder], check=True)
    (suite,) = json.loads((folder / "report.json").read_text())
    specs = [each for each in suite["SpecReports"] if each["LeafNodeType"] == "It"]
    outcomes = Counter((each["State"], each.get("Failure", {}).get("Message")) for each in specs)
    sys.stdout.writelines(f"{count} {outcome}\n" for outcome, count in outcomes.items())
    failed = {each["LeafNodeText"] for each in specs if each["State"] not in ("passed", "skipped")}
    if "CRITEST_FOCUS" in os.environ:
        assert failed <= CANNOT_PASS
    else:
        assert failed == CANNOT_PASS
        assert outcomes["passed", None] >= PASSING


async def run_critest(critest: str, folder: str) -> None:
    async with serving() as registry:
        for name, made in critest_images().items():
            registry.push(name, made)
        served = await asyncio.create_subprocess_exec(
            PODLING, "--dir", folder, "runtime", "--pod-cidr=10.88.64.0/24",
            f"--registry-mirror=*={registry.address}", f"--nri-socket={folder}/nri.sock",
        )  # fmt: skip
        try:
            endpoint = f"unix://{folder}/runtime/cri.sock"
            async with grpc.aio.insecure_channel(endpoint) as channel:
                await asyncio.wait_for(channel.channel_ready(), 60)
            judge = await asyncio.create_subprocess_exec(
                critest, f"-runtime-endpoint={endpoint}", f"-image-endpoint={endpoint}",
                f"-ginkgo.json-report={folder}/report.json", "-ginkgo.no-color",
                f"-nri-socket={folder}/nri.sock",
                f"-ginkgo.focus={os.environ.get('CRITEST_FOCUS', '.')}",
            )  # fmt: skip
            await judge.wait()
        finally:
            served.terminate()
            await served.wait()


if __name__ == "__main__":
    subprocess.run("ip link set lo up && mount --make-rshared /", shell=True, check=True)
    asyncio.run(run_critest(*sys.argv[1:]))
