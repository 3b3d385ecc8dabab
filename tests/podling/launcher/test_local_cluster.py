"""What the launcher of a cluster waits for, where that cannot be had of a whole cluster."""

import os
import queue
import random
import socket
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import Layout
from podling.cluster.network import addresses
from podling.cluster.private_files import locked
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.launcher.forking import fork_client, process_lock
from podling.launcher.local_cluster import LocalCluster


@contextmanager
def fork_server(layout: Layout, mute: int) -> Iterator[None]:
    """One that has no answer to its first `mute` callers, as if it were too busy, and then does."""

    def serve(server: socket.socket) -> None:
        for number in range(mute + 2):
            connection, _ = server.accept()
            with connection:
                connection.recv(4096)
                if number >= mute:
                    connection.sendall(b"{}\n")

    lock = process_lock.hold(layout.lock(fork_client.NAME))
    with socket.socket(socket.AF_UNIX) as server:
        with layout.reach(fork_client.NAME) as path:
            server.bind(path)
        server.listen()
        serving = threading.Thread(target=serve, args=(server,), daemon=True)
        serving.start()
        yield
        serving.join()
    os.close(lock)


def test_a_fork_server_that_is_slow_to_answer_is_used_all_the_same(tmp_path: Path) -> None:
    layout = Layout.at(tmp_path)
    layout.create()
    rng = random.Random(1)
    design, listener = addresses.design(1, 0, "local", rng, lambda: rng.getrandbits(64))
    cluster = LocalCluster(layout, rng, lambda text: None)
    with listener, fork_server(layout, mute=3):
        cluster._start_fork_server(design, listener, None, Deadline(60))
    assert cluster._fork_server is None, "no other was started"


@pytest.mark.ci
def test_a_fork_server_that_is_slow_to_start_is_known_to_the_next_up_and_to_down(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    slow = tmp_path / "slow"
    slow.write_text("#!/bin/sh\nexec sleep 1000\n")
    slow.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(slow))
    layout = Layout.at(tmp_path / "c")
    shape = ClusterSpec(replicas=1, nodes=0, user_ids="single")  # Trying others needs a Python.
    first, second = [LocalCluster(layout, random.Random(1), lambda text: None) for _ in range(2)]
    for cluster in (first, second):
        with pytest.raises(WaitTimeout, match="waiting for the fork server"):
            cluster.up(shape, 0.5)
    first.down(purge=True)
    assert not layout.root.exists()


def test_one_deadline_holds_for_all_of_up_and_names_what_it_waited_for(tmp_path: Path) -> None:
    layout = Layout.at(tmp_path / "c")
    layout.create()
    cluster = LocalCluster(layout, random.Random(1), lambda text: None)
    with locked(layout.busy("launcher")), pytest.raises(WaitTimeout, match="another `up`"):
        cluster.up(ClusterSpec(), 0.1)
    assert not layout.cluster_file.exists()


@pytest.mark.release
def test_a_command_says_what_it_waits_for_while_it_waits(tmp_path: Path) -> None:
    layout = Layout.at(tmp_path / "c")
    layout.create()
    said: queue.Queue[str] = queue.Queue()
    cluster = LocalCluster(layout, random.Random(1), said.put)
    with ThreadPoolExecutor() as pool, locked(layout.busy("launcher")):
        down = pool.submit(cluster.down, purge=False)
        assert said.get(timeout=60).startswith("waiting for another `up` or `down`")
    down.result()
