"""A node's processes are killed at random while pods come and go.

Every pod notes each of its starts in a ledger on the host, so that the API can be checked against
what really ran. The agent is the kubelet and the CRI server.
"""

import asyncio
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.testing.cluster import TestCluster
from tests.node.runtime.launched import marked
from tests.waiting import until

pytestmark = pytest.mark.podling(fresh=True, replicas=1, nodes=1)

AGENT, SHIM = "node-1", "node-1-shim"
LOST = (255, "ContainerStatusUnknown")


class Churn:
    """Pods `job-N` run once and exit with N modulo 100; pods `server-N` run until deleted."""

    def __init__(self, cluster: TestCluster, client: Client, ledger: Path) -> None:
        self.cluster = cluster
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
            "image": "x",
            "command": ["sh", "-c", f"echo >>{path}/{name}; {work}"],
            "env": [{"name": "MARKER", "value": self._marker}],
            "volumeMounts": [{"name": "ledger", "mountPath": path}],
        }
        spec = {
            "nodeName": AGENT,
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
        launcher = self.cluster.launcher
        chosen = self._rng.sample(victims, self._rng.randint(1, len(victims)))
        for name in chosen:
            pid = launcher.pid(name)
            assert pid is not None, f"{name} died by itself"
            os.kill(pid, signal.SIGKILL)
        await until(lambda: not any(map(launcher.pid, chosen)), "them to die")
        self.cluster.up()

    async def settled(self) -> dict[str, Object]:
        """Wait until jobs have ended and each server runs once; returns the container statuses."""
        servers = sum(name.startswith("server") for name in self._wanted)
        for _ in range(1200):
            pods = {meta.name(p): p for p in (await self._client.list(kinds.POD, "default")).items}
            busy = {name: pod["status"] for name, pod in pods.items() if not _is_settled(pod)}
            daemons = len(marked(self._marker))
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
        data = self.cluster.launcher.layout.data(AGENT)
        kept = ("runtime/sandboxes", "shim/processes", "kubelet/pods", "log/pods", "log/containers")
        for folder in kept:
            await until(lambda: not os.listdir(data / folder), f"{folder} to be empty")  # noqa: B023
        cgroups = ProcessFiles(data / "shim").load_cgroup().values()
        assert not [
            name for path in cgroups for name in os.listdir(path) if name.startswith("pod-")
        ]


def _is_settled(pod: Object) -> bool:
    if pod["spec"]["restartPolicy"] == "Never":
        return pod["status"]["phase"] in ("Succeeded", "Failed")
    return any(status["ready"] for status in pod["status"].get("containerStatuses", ()))


@pytest.fixture
async def churn(podling_cluster: TestCluster, tmp_path: Path) -> AsyncIterator[Churn]:
    async with podling_cluster.client() as client:
        yield Churn(podling_cluster, client, tmp_path)


@pytest.mark.parametrize("rounds", [1, pytest.param(8, marks=pytest.mark.slow)])
async def test_no_pod_is_lost_duplicated_or_orphaned(churn: Churn, rounds: int) -> None:
    for victims in ([AGENT], [AGENT, SHIM]):
        for _ in range(rounds):
            for _ in range(3):
                await churn.kill_amid_changes(victims)
            await churn.check(shim_died=SHIM in victims)
    await churn.check_nothing_is_left()


async def test_down_and_up_count_as_one_restart(churn: Churn) -> None:
    for _ in range(8):
        await churn.create("server")
    await churn.settled()
    churn.cluster.launcher.down(purge=False)
    churn.cluster.up()
    while not all(status["restartCount"] for status in (await churn.settled()).values()):
        await asyncio.sleep(0.1)
    for name, status in (await churn.settled()).items():
        assert (churn.starts(name), status["restartCount"]) == (2, 1), status
