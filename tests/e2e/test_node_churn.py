"""A node's processes are killed at random while pods come and go.

Every pod notes each of its starts in a ledger on the host, so that the API can be checked against
what really ran.
"""

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.tools.harness.cluster import TestCluster
from tests.e2e.shell import PODLING
from tests.node.runtime.launched import marked
from tests.waiting import until

pytestmark = pytest.mark.release

NODE, SHIM = "node-1", "node-1-shim"
LOST = (255, "ContainerStatusUnknown")


class ClusterNode:
    """A node of `podling up`: kubelet and runtime are one process, the agent."""

    agents: tuple[str, ...] = (NODE,)

    def __init__(self, cluster: TestCluster) -> None:
        self.cluster = cluster
        self.data = cluster.launcher.layout.data(NODE)
        self.shim_state = self.data / "shim"

    async def kill_and_restart(self, names: list[str]) -> None:
        for name in names:
            pid = self.cluster.launcher.pid(name)
            assert pid is not None, f"{name} died by itself"
            os.kill(pid, signal.SIGKILL)
        await until(lambda: not any(map(self.cluster.launcher.pid, names)), "them to die")
        self.cluster.up()


class StandaloneNode(ClusterNode):
    """`podling kubelet` on `podling runtime`."""

    agents = ("runtime", "kubelet")

    def __init__(self, cluster: TestCluster) -> None:
        super().__init__(cluster)
        self.shim_state = self.data / "runtime" / "shim"
        self._socket = self.data / "runtime" / "cri.sock"
        self._address = cluster.launcher.load().api_address
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    async def kill_and_restart(self, names: list[str]) -> None:
        for name in names:
            if name == SHIM:
                os.kill(_server_of(self._socket.with_name("shim.sock")), signal.SIGKILL)
            else:
                self._processes[name].kill()
        # The runtime exits when its shim has died.
        for name in {"runtime" if name == SHIM else name for name in names}:
            self._processes.pop(name).wait()
        self._start("runtime", self.data)
        await until(lambda: _accepts(socket.AF_UNIX, str(self._socket)), "the runtime")
        self._start(
            "kubelet", self.cluster.launcher.layout.root, f"--hostname-override={NODE}",
            f"--container-runtime-endpoint=unix://{self._socket}", f"--node-ip={self._address}",
            f"--root-dir={self.data}/kubelet", f"--log-dir={self.data}/log",
            "--shutdown-grace-period=0s", "--shutdown-grace-period-critical-pods=0s",
        )  # fmt: skip
        await until(lambda: _accepts(socket.AF_INET, (self._address, 10250)), "the kubelet")

    def close(self) -> None:
        for process in self._processes.values():
            process.terminate()
            process.wait()

    def _start(self, name: str, directory: Path, *flags: str) -> None:
        if name not in self._processes:
            self._processes[name] = subprocess.Popen([PODLING, name, "--dir", directory, *flags])


def _accepts(family: int, address: str | tuple[str, int]) -> bool:
    with socket.socket(family) as connection:
        return not connection.connect_ex(address)


def _server_of(path: Path) -> int:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(path))
        return connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED)


async def _until_empty(folder: Path) -> None:
    await until(
        lambda: not os.listdir(folder), f"{folder} to be empty", lambda: str(os.listdir(folder))
    )


class Churn:
    """Pods `job-N` run once and exit with N modulo 100; pods `server-N` run until deleted."""

    def __init__(self, node: ClusterNode, client: Client, ledger: Path) -> None:
        self.node = node
        self._client = client
        self._ledger = ledger
        self._rng = Random(1)
        self._marker = f"3600.{os.getpid()}"
        self._created = 0
        self._wanted: list[str] = []

    async def create(self, kind: str) -> None:
        self._created += 1
        name, path = f"{kind}-{self._created}", str(self._ledger)
        work = f"sleep {self._rng.random():.2f}; exit {self._created % 100}"
        if kind == "server":  # With a daemon, the likeliest orphan.
            work = 'trap exit TERM; setsid sleep "$MARKER" & wait'
        container = {
            "name": "c",
            "image": "python",
            "command": ["sh", "-c", f"echo >>{path}/{name}; {work}"],
            "env": [{"name": "MARKER", "value": self._marker}],
            "volumeMounts": [{"name": "ledger", "mountPath": path}],
        }
        spec = {
            "nodeName": NODE,
            "restartPolicy": "Always" if kind == "server" else "Never",
            "terminationGracePeriodSeconds": 1,
            "tolerations": [{"operator": "Exists"}],
            "containers": [container],
            "volumes": [{"name": "ledger", "hostPath": {"path": path}}],
        }
        await self._client.create(kinds.POD, {"metadata": {"name": name}, "spec": spec}, "default")
        self._wanted.append(name)

    async def delete(self, name: str) -> None:
        self._wanted.remove(name)
        grace = self._rng.choice([None, 0])
        await self._client.delete(kinds.POD, name, "default", grace_period_seconds=grace)

    async def kill_amid_changes(self, victims: list[str]) -> None:
        for name in self._rng.sample(self._wanted, len(self._wanted) // 3):
            await self.delete(name)
        for kind in ("job", "server", "job", "job", "server", "job"):
            await self.create(kind)
        await asyncio.sleep(self._rng.expovariate(8))  # Chooses the moment; waits for nothing.
        chosen = self._rng.sample(victims, self._rng.randint(1, len(victims)))
        await self.node.kill_and_restart(chosen)

    async def settled(self) -> dict[str, Object]:
        """Wait until jobs have ended and each server runs once; returns the container statuses."""
        servers = sum(name.startswith("server") for name in self._wanted)
        for _ in range(1200):
            daemons = len(marked(self._marker))
            pods = {meta.name(p): p for p in (await self._client.list(kinds.POD, "default")).items}
            busy = {name: pod["status"] for name, pod in pods.items() if not self._is_settled(pod)}
            if not busy and pods.keys() == set(self._wanted) and daemons == servers:
                return {name: pod["status"]["containerStatuses"][0] for name, pod in pods.items()}
            await asyncio.sleep(0.1)
        raise AssertionError(f"{daemons} of {servers}; {pods.keys() ^ self._wanted}; {busy}")

    def starts(self, name: str) -> int:
        path = self._ledger / name
        return path.stat().st_size if path.exists() else 0

    async def check(self, *, shim_died: bool) -> None:
        for name, status in (await self.settled()).items():
            kind, number = name.split("-")
            if kind == "server" and shim_died:
                assert 1 <= self.starts(name) <= status["restartCount"] + 1, status
                continue
            ended = status["state"].get("terminated")
            if ended and shim_died and (ended["exitCode"], ended["reason"]) == LOST:
                assert self.starts(name) <= 1, name
                continue
            assert (self.starts(name), status["restartCount"]) == (1, 0), f"{name}: {status}"
            assert kind == "server" or ended["exitCode"] == int(number) % 100, f"{name}: {status}"

    async def check_nothing_is_left(self) -> None:
        for name in list(self._wanted):
            await self.delete(name)
        await self.settled()
        folders = [self.node.shim_state / "processes"]
        for name in ("runtime/sandboxes", "kubelet/pods", "log/pods", "log/containers"):
            folders.append(self.node.data / name)
        for folder in folders:
            await _until_empty(folder)
        cgroups = ProcessFiles(self.node.shim_state).load_cgroup().values()
        await until(
            lambda: not any(name.startswith("pod-") for at in cgroups for name in os.listdir(at)),
            "the pods' cgroups to be removed",
        )

    def _is_settled(self, pod: Object) -> bool:
        if pod["spec"]["restartPolicy"] == "Never":
            return pod["status"]["phase"] in ("Succeeded", "Failed")
        # A status that lacks the last start is from before the kill.
        return any(
            status["ready"] and status["restartCount"] + 1 >= self.starts(meta.name(pod))
            for status in pod["status"].get("containerStatuses", ())
        )


@pytest.fixture
async def churn(podling_cluster: TestCluster, tmp_path: Path) -> AsyncIterator[Churn]:
    async with podling_cluster.client() as client:
        if podling_cluster.launcher.load().nodes:
            yield Churn(ClusterNode(podling_cluster), client, tmp_path)
            return
        with contextlib.closing(StandaloneNode(podling_cluster)) as node:
            await node.kill_and_restart([])
            yield Churn(node, client, tmp_path)


ONE_NODE = pytest.mark.podling(fresh=True, replicas=1, nodes=1)
NO_NODE = pytest.mark.podling(fresh=True, replicas=1, nodes=0, network="loopback")
SLOW = pytest.mark.release, pytest.mark.timeout(900)


@pytest.mark.parametrize(
    "rounds",
    [
        pytest.param(1, marks=ONE_NODE, id="short"),
        pytest.param(8, marks=[ONE_NODE, *SLOW], id="long"),
        pytest.param(4, marks=[NO_NODE, *SLOW], id="standalone"),
    ],
)
async def test_no_pod_is_lost_duplicated_or_orphaned(churn: Churn, rounds: int) -> None:
    for victims in ([*churn.node.agents], [*churn.node.agents, SHIM]):
        for _ in range(rounds):
            for _ in range(3):
                await churn.kill_amid_changes(victims)
            await churn.check(shim_died=SHIM in victims)
    await churn.check_nothing_is_left()


@ONE_NODE
async def test_down_and_up_count_as_one_restart(churn: Churn) -> None:
    for _ in range(8):
        await churn.create("server")
    await churn.settled()
    churn.node.cluster.launcher.down(purge=False)
    churn.node.cluster.up()
    while not all(status["restartCount"] for status in (await churn.settled()).values()):
        await asyncio.sleep(0.1)
    for name, status in (await churn.settled()).items():
        assert (churn.starts(name), status["restartCount"]) == (2, 1), status
