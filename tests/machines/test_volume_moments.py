"""Each copy that another machine holds of a running database opens, and is as new as it says."""

import bisect
import contextlib
import itertools
import os
import re
import shlex
import shutil
import tempfile
import threading
import time
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

import pytest

from podling.aiokit.timing import durations
from podling.cluster.state.cluster_file import AGENT
from podling.launcher.forking import process_lock
from podling.operate.volumes.replication.store import Store
from tests.machines import volume_list
from tests.machines.claims import CLAIM
from tests.machines.database import HAS_PROGRAMS, POSTGRES, PSQL, stateful_set
from tests.machines.lan import USER, kill, until
from tests.machines.placements import machine_of, places
from tests.podling.operate.volumes import databases
from tests.podling.operate.volumes.replication import pair
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(
        not (HAS_PROGRAMS and shutil.which("redis-server")),
        reason="this needs restic, postgresql and redis-server",
    ),
]

COPIES = 5
"""The fewest copies of each database that are opened. One with a mapped file needs a pause for
each, and the others get many more meanwhile.
"""
PACE = 0.02
"""The seconds between a client's writes, which leave the machines some CPU."""
MOUNTS = {"volumeMounts": [{"name": "data", "mountPath": "/data"}], "workingDir": "/data"}
IDLE = {"name": "idle", "image": "python", "command": ["sleep", "1d"], **MOUNTS}
REDIS = {
    "name": "redis",
    "image": "redis",
    "args": ["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-min-size", "9k"],
    "readinessProbe": {"tcpSocket": {"port": 6379}, "periodSeconds": 1},
    **MOUNTS,
}
INSERT = "insert into t values ({0}) returning n;"
WORKLOADS = {
    "db": (POSTGRES, "psql -U postgres -Atq", INSERT, databases.count_postgres),
    "redis": (REDIS, "redis-cli", "rpush t {}", databases.count_redis),
    "sqlite": (IDLE, f"python3 -c {shlex.quote(databases.SQLITE)}", "{}", databases.count_sqlite),
    "mmap": (IDLE, f"python3 -c {shlex.quote(databases.MAPPING)}", "{}", databases.count_mapping),
}


class Copy(NamedTuple):
    writes: int
    moment: float
    """The Unix time at which it equalled its volume, according to its holder."""


class Database:
    """A workload, the times of its acknowledgments, and its opened copies by version."""

    def __init__(self, name):
        self.name, self.claim = name, f"{CLAIM['metadata']['name']}-{name}-0"
        self.container, self._client, self._request, self._count = WORKLOADS[name]
        self.times = []
        self.copies = {}

    @contextlib.contextmanager
    def writing(self, machine):
        done = threading.Event()

        def write():
            for number in itertools.count(1):
                checkpoint = "checkpoint;" if self.name == "db" and not number % 500 else ""
                with contextlib.suppress(BrokenPipeError):
                    client.stdin.write(checkpoint + self._request.format(number) + "\n")
                if client.stdout.readline() not in ("\n", f"{number}\n"):
                    return
                self.times.append(time.time())
                done.wait(PACE)

        with machine.started(f"podling kubectl exec -i {self.name}-0 -- {self._client}") as client:
            (thread := threading.Thread(target=write)).start()
            try:
                eventually(lambda: bool(self.times), 90, lambda: f"a write to {self.name}")
                yield
            finally:
                done.set()
                kill(client)
                thread.join()

    def acknowledged(self, moment):
        return bisect.bisect(self.times, moment)

    def check_copy(self, lan, place):
        """Open the present copy, unless that was done before, and return what it has."""
        holder = machine_of(lan, place.record.holder)
        store = Store(holder.layout, place.volume)
        if (version := store.head().replica.version) in self.copies:
            return self.copies[version]
        with tempfile.TemporaryDirectory() as top:
            os.chmod(top, 0o777)
            clone = Store(layout := pair.machine(Path(top, "holder")), place.volume)
            with agent_stopped(holder):
                shutil.copytree(store.path, clone.path)
            version, moment = clone.head().replica.version, time.time() - clone.age()
            folder = pair.arrived(layout, place.volume).rename(Path(top, "copy"))
            for each in (folder, *folder.rglob("*")):
                os.chown(each, *databases.OTHER.values())
            folder = next((each.parent for each in folder.rglob("postmaster.pid")), folder)
            self.copies[version] = Copy(self._count(folder), moment)
        return self.copies[version]


@contextlib.contextmanager
def agent_stopped(machine):
    """Keep the machine's copies from changing. Their transfers never release their locks."""
    pid = process_lock.holder(machine.layout.lock(AGENT)).pid
    machine(f"kill -STOP {pid}")
    try:
        until(machine, f"! ps -Lo stat= -p {pid} | grep -v T")
        yield
    finally:
        machine(f"kill -CONT {pid}")


def start(first, all_databases):
    """Run all of them on vm2, with a copy every second."""
    first("podling kubectl cordon node-vm1 node-vm3")
    first("podling kubectl create secret generic db --from-literal POSTGRES_PASSWORD=swordfish")
    first.apply(*(stateful_set(each.name, each.container) for each in all_databases))
    wait_until_ready(first, all_databases)
    first(f"{PSQL} 'create table t(n int primary key)'")
    first("podling kubectl uncordon node-vm1 node-vm3")
    first("podling kubectl annotate pvc --all podling.io/copy-interval=1s")


def wait_until_ready(first, all_databases):
    for each in all_databases:
        until(first, f"podling kubectl exec {each.name}-0 -- true")
        first(f"podling kubectl rollout status statefulset/{each.name} --timeout 150s")


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_every_copy_and_a_recovery_have_what_was_acknowledged_before_their_moments(lan):
    first, owner, _ = lan.cluster("both", "both", options="--timings local")
    start(first, all_databases := list(map(Database, WORKLOADS)))
    with contextlib.ExitStack() as stack:
        for each in all_databases:
            stack.enter_context(each.writing(first))
        # A copy from before the first write may lack the table.
        volume_list.wait_for_new_copies(first)
        placed = places(first)

        def has_checked_enough():
            for each in all_databases:
                copy = each.check_copy(lan, placed[each.claim])
                assert copy.writes >= each.acknowledged(copy.moment), each.name
            return all(len(each.copies) >= COPIES for each in all_databases)

        eventually(has_checked_enough, 900, lambda: str([each.copies for each in all_databases]))
        owner.power_off()
        lost = time.time()

    until(first, f"podling machine remove {owner.name}")
    said = first("podling volume recover --all --yes")

    wait_until_ready(first, all_databases)
    volume_list.wait_for_new_copies(first)
    placed = places(first)
    for each in all_databases:
        assert owner.name not in placed[each.claim].owner
        ((most, since),) = re.findall(rf"{each.claim} loses up to (\S+) .* since (\S+),", said)
        count = each.check_copy(lan, placed[each.claim]).writes
        assert count >= each.acknowledged(datetime.fromisoformat(since).timestamp()) > 0
        assert count >= each.acknowledged(lost - durations.parse(most))
