"""`podling up --replicas` and `--nodes` on a cluster that exists."""

import asyncio
import contextlib
import itertools
import json
import os
import pty
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.state import cluster_file, sizes
from podling.cluster.state.sizes import Size
from podling.kube.client import kubeconfig
from podling.kube.objects.errors import ApiError
from podling.launcher.forking import process_lock
from podling.operate.resizing.members import Members
from podling.tools.ui import session
from podling.tools.ui.views import all_endpoints
from tests.e2e.shell import PODLING, SMALL, UP_PATIENTLY, Shell, pid, run_pod
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

MAPS = "/api/v1/namespaces/default/configmaps"
SLEEP = "--image=busybox", "--", "sleep", "1000"
CLAIM = {
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
}


def members(podling: Shell) -> Members:
    layout = Layout(podling.root)
    return Members(layout, cluster_file.load(layout.cluster_file))


def assert_replicas(podling: Shell, count: int) -> None:
    names = [f"replica-{number + 1}" for number in range(count)]
    assert members(podling).votes() == dict.fromkeys(names, True)
    assert [each["name"] for each in podling.status()["replicas"]] == names
    assert sorted(each.name for each in podling.root.glob("data/replica-*")) == names
    assert not Layout(podling.root).resize.exists()


def nodes(podling: Shell) -> dict[str, bool]:
    """Whether each Node is cordoned."""
    listed = json.loads(podling("kubectl", "get", "nodes", "-o", "json"))["items"]
    return {each["metadata"]["name"]: "unschedulable" in each["spec"] for each in listed}


@contextlib.contextmanager
def writing(podling: Shell) -> Iterator[list[str]]:
    """Create objects all the while, and yield the names of the acknowledged ones."""
    api, done, written = AdminClient.of(Layout(podling.root)), threading.Event(), list[str]()

    def write() -> None:
        for number in itertools.count():
            if done.wait(0.02):
                return
            with contextlib.suppress(ApiError, Unreachable):
                api.request("POST", MAPS, {"metadata": {"name": f"w{number}"}})
                written.append(f"w{number}")

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield written
    finally:
        done.set()
        thread.join()


@contextlib.contextmanager
def up_until(podling: Shell, line: str, *options: str) -> Iterator[subprocess.Popen[str]]:
    """Yield an `up` that has just said `line`."""
    command = [PODLING, "--dir", podling.root, "up", *UP_PATIENTLY, *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as up:
        assert up.stderr is not None
        assert any(line in said for said in up.stderr)
        yield up


def kill(podling: Shell, *names: str) -> None:
    for name in names:
        process_lock.send(Layout(podling.root).lock(name), signal.SIGKILL)


@pytest.mark.ci
def test_a_replica_joins_and_leaves(podling: Shell) -> None:
    podling("up", "--replicas", "1", "--nodes", "0")
    first = pid(podling, "replica-1")
    assert "replica-2 joins as a learner" in podling("up", "--replicas", "2")
    assert members(podling).votes() == {"replica-1": True, "replica-2": True}
    podling("up", "--replicas", "1", "--yes")
    assert members(podling).votes() == {"replica-1": True}
    assert not (podling.root / "data/replica-2").exists()
    assert pid(podling, "replica-1") == first


@pytest.mark.release
@pytest.mark.also_as_root
@pytest.mark.parametrize("victim", ["leader", "command"])
def test_one_three_five_and_back_with_a_kill_at_each_step(podling: Shell, victim: str) -> None:
    podling("up", *SMALL)
    run_pod(podling, "sleep", "1000")
    node, leader = pid(podling, "node-1"), "replica-1"
    steps = (3, "replica-2 joins"), (5, "replica-4 joins"), (3, "5 has left"), (1, "3 has left")
    with writing(podling) as written:
        for count, line in steps:
            with up_until(podling, line, f"--replicas={count}", "--yes") as up:
                if victim == "command":
                    up.kill()
                kill(podling, leader, f"{leader}-store")
                said = up.communicate()[1]
            assert victim == "command" or up.returncode == 0, said
            podling("up")
            assert_replicas(podling, count)
            if count > 1:  # The new members carry the cluster, and the node knows them.
                podling("chaos", "kill", "replica-1")
                eventually(lambda: podling("kubectl", "exec", "p", "--", "true") == "", 60, str)
            before = len(written)
            eventually(lambda at=before: len(written) > at + 20, 60, lambda: "more writes")
            podling("up")
            leader = next(
                str(r["name"]) for r in podling.status()["replicas"] if r["role"] == "leader"
            )
    assert pid(podling, "node-1") == node
    assert " Running   0 " in podling("kubectl", "get", "pod", "p")
    podling("down", "--grace-period", "0")
    podling("up")
    stored = AdminClient.of(Layout(podling.root)).request("GET", MAPS)["items"]
    assert set(written) <= {each["metadata"]["name"] for each in stored}


@pytest.mark.release
def test_nodes_learn_of_new_replicas_and_a_leader_can_leave(podling: Shell) -> None:
    podling("up", *SMALL)
    podling("up", "--replicas", "3")
    podling("chaos", "kill", "replica-1")
    eventually(lambda: "leader" in [r["role"] for r in podling.status()["replicas"]], 60, str)
    run_pod(podling, "sleep", "1000")
    podling("up", "--replicas", "1", "--yes")
    assert_replicas(podling, 1)
    mirrors = "kubectl", "get", "pods", "--namespace", "kube-system"
    eventually(lambda: "replica-2" not in podling(*mirrors), 60, lambda: podling(*mirrors))


@pytest.mark.release
def test_a_change_survives_a_power_cut_between_raft_and_the_settings(podling: Shell) -> None:
    layout = Layout(podling.root)

    def cut_the_power() -> None:
        kill(podling, "forkserver", *cluster_file.load(layout.cluster_file).process_names)
        podling("down")

    podling("up", "--replicas", "1", "--nodes", "0")
    sizes.begin(layout, Size(2, 0))
    entry = addresses.another_replica(cluster_file.load(layout.cluster_file), 1)
    members(podling).add_learner(entry, 2)
    cut_the_power()
    assert "finishing the interrupted change to 2 replicas" in podling("up")
    assert_replicas(podling, 2)

    sizes.begin(layout, Size(1, 0))
    cut_the_power()  # The quorum still needs the replica that leaves.
    podling("up")
    assert_replicas(podling, 1)

    for options, count in ((), 1), (("--replicas", "2"), 2):
        podling("up", "--replicas", "2")
        sizes.begin(layout, Size(1, 0))
        members(podling).remove("replica-2")
        cut_the_power()
        podling("up", *options)
        assert_replicas(podling, count)


@pytest.mark.release
@pytest.mark.also_as_root
def test_nodes_come_and_go_unless_a_budget_or_a_volume_objects(podling: Shell) -> None:
    podling("up", *SMALL)
    podling("down")
    podling("up", "--nodes", "3")
    assert nodes(podling) == {"node-1": False, "node-2": False, "node-3": False}
    podling("kubectl", "cordon", "node-1", "node-2")
    podling("kubectl", "create", "deployment", "web", *SLEEP)
    podling("kubectl", "rollout", "status", "deployment/web", "--timeout=60s")
    podling("kubectl", "uncordon", "node-1")
    podling("kubectl", "create", "pdb", "all", "--selector=app=web", "--min-available=1")
    said = podling("up", "--nodes", "1", "--yes", "--timeout", "10s", fails=True)
    assert "disruption budget" in said
    assert nodes(podling) == {"node-1": False, "node-2": True, "node-3": False}
    assert "draining" not in podling("up")

    podling("kubectl", "delete", "pdb", "all")
    with up_until(podling, "draining node-3", "--nodes=2", "--yes") as up:
        up.kill()
    podling("up")
    assert nodes(podling) == {"node-1": False, "node-2": True}
    assert not (podling.root / "data/node-3").exists()
    podling("kubectl", "rollout", "status", "deployment/web", "--timeout=60s")

    podling("up", "--nodes", "3")
    api = AdminClient.of(Layout(podling.root))
    api.request("POST", "/api/v1/namespaces/default/persistentvolumeclaims", CLAIM)
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    spec = {"spec": {"nodeSelector": {"kubernetes.io/hostname": "node-3"}, "volumes": volumes}}
    podling("kubectl", "run", "p", f"--overrides={json.dumps(spec)}", "--command", *SLEEP)
    podling("kubectl", "wait", "--for=condition=Ready", "pod/p", "--timeout=60s")
    said = podling("up", "--nodes", "1", "--replicas", "2", "--yes", fails=True)
    assert "of the claim default/data" in said
    assert nodes(podling) == {"node-1": False, "node-2": True, "node-3": False}
    assert_replicas(podling, 1)


@pytest.mark.release
def test_a_cut_replica_keeps_the_size_and_a_smaller_restore_has_no_absent_node(
    podling: Shell, tmp_path: Path
) -> None:
    podling("up", "--nodes", "2")
    podling("backup", str(tmp_path / "backup"))
    podling("chaos", "cut", "replica-3")
    eventually(lambda: "replica-3" in podling("status").partition("NODE")[2], 60, str)
    said = podling("up", "--replicas", "2", "--yes", "--timeout", "5s", fails=True)
    assert "run `podling chaos heal`, and" in said and "the size was not changed" in said
    podling("down", "--purge")
    assert "lacks: node-2" in podling("up", "--restore", str(tmp_path / "backup"), *SMALL)
    assert nodes(podling) == {"node-1": False}


@pytest.mark.release
def test_shrinking_asks_on_a_terminal(podling: Shell) -> None:
    podling("up", *SMALL)
    command: list[str | Path] = [PODLING, "--dir", podling.root, "up", "--nodes=0", *UP_PATIENTLY]
    for answer, left in (b"n\n", 1), (b"y\n", 0):
        ours, theirs = pty.openpty()
        os.write(ours, answer)
        subprocess.run(command, stdin=theirs, stderr=theirs, check=True, timeout=180)
        assert b"This removes node-1." in os.read(ours, 4096)
        os.close(ours)
        os.close(theirs)
        assert len(nodes(podling)) == left
    podling("up", "--nodes", "1")
    run_pod(podling, "sleep", "1000")


@pytest.mark.release
async def test_an_open_page_follows_the_members(podling: Shell) -> None:
    await podling.beside("up", "--replicas", "1", "--nodes", "0")
    layout = Layout(podling.root)
    async with (
        asyncio.timeout(180),
        session.opened(kubeconfig.load(layout.kubeconfig), layout) as ui,
    ):
        [feed] = [each.feeds["raft"] for each in all_endpoints(ui) if "raft" in each.feeds]
        async with contextlib.aclosing(feed({})) as opened:
            pictures: Any = opened
            for count, line in (1, "leads"), (3, "3 has become a voter"), (1, "2 has left"):
                await podling.beside("up", f"--replicas={count}", "--yes")
                async for picture in pictures:
                    roles = [each["role"] for each in picture["replicas"]]
                    is_told = any(line in each["text"] for each in picture["story"])
                    is_whole = sorted(roles) == ["follower"] * (count - 1) + ["leader"]
                    if is_told and is_whole and len(picture["targets"]) == count:
                        break
