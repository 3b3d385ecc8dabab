"""Each copy that another machine holds of a running database opens, and is as new as recorded."""

import bisect
import contextlib
import itertools
import os
import re
import shlex
import shutil
import stat
import tempfile
import threading
import time
from datetime import datetime
from pathlib import Path

import pytest

from podling.aiokit.timing import durations
from podling.operate.volumes.replication import locks
from podling.operate.volumes.replication.store import Store
from tests.machines.claims import CLAIM
from tests.machines.database import HAS_PROGRAMS, POSTGRES, PSQL, stateful_set
from tests.machines.lan import USER, kill, until
from tests.machines.placements import history, machine_of, places
from tests.podling.operate.volumes import databases
from tests.waiting import eventually, wait_for

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(
        not (HAS_PROGRAMS and shutil.which("redis-server")),
        reason="this needs restic, postgresql and redis-server",
    ),
]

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


class Database:
    """A workload, the times of its acknowledgments, and the writes that each of its copies has."""

    def __init__(self, name):
        self.name, self.claim = name, f"{CLAIM['metadata']['name']}-{name}-0"
        self.container, self._client, self._request, self._count = WORKLOADS[name]
        self.times = []
        self.counts = {}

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

    def check_copy(self, holder, volume):
        """Open the present copy, unless that was done before, and return its number of writes."""
        store = Store(holder.layout, volume)
        with tempfile.TemporaryDirectory() as top:
            os.chmod(top, 0o777)
            with locks.acquired(holder.layout, "copies", [volume]):
                if (version := store.head().replica.version) in self.counts:
                    return self.counts[version]
                unpack(store, folder := Path(top, "copy"))
            folder = next((each.parent for each in folder.rglob("postmaster.pid")), folder)
            self.counts[version] = self._count(folder)
        return self.counts[version]


def unpack(store, folder):
    for item in store.items():
        path = folder / os.fsdecode(item.entry.path)
        if item.file:
            shutil.copyfile(store.files / str(item.file), path)
        else:
            assert stat.S_ISDIR(item.entry.mode), item
            path.mkdir(0o700)
        os.chown(path, *databases.OTHER.values())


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


def next_copy(lan, seen, database, epoch=1):
    """Wait for a copy with some writes that was not checked yet, and check it."""

    def found():
        place = next((each for each in reversed(seen) if each.claim == database.claim), None)
        record = place and place.record
        is_new = record and record.holder and record.version not in database.counts
        is_late = is_new and record.version.epoch == epoch and record.moment > database.times[0] + 1
        return place if is_late else None

    place = wait_for(found, 90, lambda: f"a new copy of {database.name}: {seen[-4:]}")
    return database.check_copy(machine_of(lan, place.record.holder), place.volume)


def shortfalls(seen, database):
    """Yield each copy that lacks a write, and how long before its moment that was acknowledged."""
    for record in (each.record for each in seen if each.claim == database.claim):
        count = database.counts.get(record.version)
        if count is not None and count < database.acknowledged(record.moment):
            yield database.name, record.version, record.moment - database.times[count]


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_every_copy_and_a_recovery_have_what_was_acknowledged_before_their_moments(lan):
    first, owner, _ = lan.cluster("both", "both", options="--timings local")
    start(first, all_databases := list(map(Database, WORKLOADS)))
    with contextlib.ExitStack() as stack:
        for each in all_databases:
            stack.enter_context(each.writing(first))
        seen = stack.enter_context(history(first))
        while lacking := [each for each in all_databases if len(each.counts) < databases.COPIES]:
            for each in lacking:
                next_copy(lan, seen, each)
        owner.power_off()
        lost = time.time()
    too_old = [copy for each in all_databases for copy in shortfalls(seen, each)]

    until(first, f"podling machine remove {owner.name}")
    said = first("podling volume recover --all --yes")

    wait_until_ready(first, all_databases)
    assert owner.name not in str([each.owner for each in places(first).values()])
    with history(first) as seen:
        for each in all_databases:
            ((most, since),) = re.findall(rf"{each.claim} loses up to (\S+) .* since (\S+),", said)
            count = next_copy(lan, seen, each, epoch=2)
            assert count >= each.acknowledged(datetime.fromisoformat(since).timestamp()) > 0
            assert count >= each.acknowledged(lost - durations.parse(most))
    assert not too_old
