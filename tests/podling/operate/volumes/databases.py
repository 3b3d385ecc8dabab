"""Databases that acknowledge numbered writes, and the count of those in a copy of their files."""

import contextlib
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

from tests.waiting import eventually

COPIES = int(os.environ.get("COPIES", "100"))
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
OTHER = {"user": 65534, "group": 65534} if os.geteuid() == 0 else {}
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
SQLITE = """
import sqlite3, sys
db = sqlite3.connect("db", autocommit=True)
db.executescript("pragma journal_mode=wal; create table t(n, filler)")
for line in sys.stdin:
    db.execute("insert into t values (?, randomblob(500))", (int(line),))
    print(flush=True)
"""
MAPPING = """
import mmap, sys
with open("db", "w+b") as file:
    file.truncate(8 << 20)
    memory = mmap.mmap(file.fileno(), 0)
for line in sys.stdin:
    memory[:8] = memory[-8:] = int(line).to_bytes(8)
    print(flush=True)
"""


@contextlib.contextmanager
def started(*command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def asking(process, template):
    def write(number):
        process.stdin.write(template.format(number) + "\n")
        assert process.stdout.readline()

    return write


@contextlib.contextmanager
def python(script, folder):
    with started(sys.executable, "-c", script, cwd=folder, **PIPES) as process:
        yield process.pid, asking(process, "{}")


def count_sqlite(folder):
    with contextlib.closing(sqlite3.connect(folder / "db")) as db:
        assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
        count, last = db.execute("select count(*), max(n) from t").fetchone()
    assert count == last
    return count


def count_mapping(folder):
    content = (folder / "db").read_bytes()
    assert int.from_bytes(content[:8]) - int.from_bytes(content[-8:]) in (0, 1)
    return int.from_bytes(content[-8:])


@contextlib.contextmanager
def redis(folder):
    path = f"{folder}.sock"
    options = ["--port", "0", "--unixsocket", path, "--appendonly", "yes", "--save", ""]
    options += ["--appendfsync", "always", "--auto-aof-rewrite-min-size", "20kb"]
    with started("redis-server", *options, cwd=folder, stdout=subprocess.DEVNULL) as server:
        ask = ("redis-cli", "-s", path)
        eventually(lambda: "PONG" in subprocess.getoutput(" ".join([*ask, "ping"])), 60, str)
        with started(*ask, **PIPES) as client:
            yield server.pid, asking(client, "rpush t {}")


def count_redis(folder):
    with redis(folder):
        return int(subprocess.check_output(["redis-cli", "-s", f"{folder}.sock", "llen", "t"]))


@contextlib.contextmanager
def postgres(folder):
    if OTHER:
        os.chown(folder, *OTHER.values())
    subprocess.run([POSTGRES / "initdb", "-NUme", folder], check=True, cwd="/", **OTHER)
    options = ["-D", folder, "-k", folder.parent, "-h", "", "-c", "max_wal_size=32MB"]
    client = ["psql", "-h", folder.parent, "-Ume", "-Atq", "postgres"]
    with started(POSTGRES / "postgres", *options, cwd="/", **OTHER) as server:
        create = [*client, "-c", "create table t(n int primary key)"]
        eventually(lambda: subprocess.call(create) == 0, 60, str)
        with started(*client, **PIPES) as process:
            insert = "insert into t values ({0}) returning n;"
            write = asking(process, insert)
            checkpoint = asking(process, "checkpoint;" + insert)
            yield server.pid, lambda number: (write if number % 200 else checkpoint)(number)


def count_postgres(folder):
    (folder / "postmaster.pid").unlink()  # Its process still runs, on the original.
    command = [POSTGRES / "postgres", "--single", "-F", "-D", folder, "postgres"]
    query = "select count(*) from t having count(*) = max(n)"
    printed = subprocess.check_output(command, input=query, text=True, cwd="/", **OTHER)
    return int(printed.split('count = "')[1].partition('"')[0])
