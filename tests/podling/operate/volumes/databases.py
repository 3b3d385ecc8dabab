"""Databases that acknowledge numbered writes, and the count of those in a copy of their files."""

import contextlib
import os
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from tests.waiting import eventually

COPIES = int(os.environ.get("COPIES", "100"))
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
MARIADB = shutil.which("mariadb") and shutil.which("mariadbd", path="/usr/sbin:/usr/bin")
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
def redis(folder, *more, filler=0):
    """`more` are options of the server. It first gets a key of `filler` bytes."""
    path = f"{folder}.sock"
    options = ["--port", "0", "--unixsocket", path, "--appendonly", "yes", "--save", ""]
    options += ["--appendfsync", "always", "--auto-aof-rewrite-min-size", "20kb", *more]
    with started("redis-server", *options, cwd=folder, stdout=subprocess.DEVNULL) as server:
        ask = ("redis-cli", "-s", path)
        eventually(lambda: "PONG" in subprocess.getoutput(" ".join([*ask, "ping"])), 60, str)
        if filler:
            subprocess.check_output([*ask, "-x", "set", "filler"], input=b"x" * filler)
        with started(*ask, **PIPES) as client:
            yield server.pid, asking(client, "rpush t {}")


def count_redis(folder):
    with redis(folder):
        ask = ["redis-cli", "-s", f"{folder}.sock", "lrange", "t", "0", "-1"]
        return count_in_order(subprocess.check_output(ask).split())


def count_in_order(numbers):
    assert list(map(int, numbers)) == list(range(1, len(numbers) + 1))
    return len(numbers)


@contextlib.contextmanager
def postgres(folder):
    if OTHER:
        os.chown(folder, *OTHER.values())
    initdb = [POSTGRES / "initdb", "-NUme", "--wal-segsize=1", folder]
    subprocess.run(initdb, check=True, cwd="/", stdout=subprocess.DEVNULL, **OTHER)
    options = [
        "-D",
        folder,
        "-k",
        folder.parent,
        "-h",
        "",
        "-c",
        "max_wal_size=4MB",
        "-c",
        "min_wal_size=2MB",
    ]
    client = ["psql", "-h", folder.parent, "-Ume", "-Atq", "postgres"]
    with started(POSTGRES / "postgres", *options, cwd="/", **OTHER) as server:
        create = [*client, "-c", "create table t(n int primary key)"]
        eventually(lambda: subprocess.call(create) == 0, 60, str)
        for name in ("template0", "template1"):  # They are two thirds of the files.
            drop = ["-c", f"alter database {name} is_template off", "-c", f"drop database {name}"]
            subprocess.check_call([*client, *drop])
        with started(*client, **PIPES) as process:
            insert = "insert into t values ({0}) returning n;"
            write = asking(process, insert)
            checkpoint = asking(process, "checkpoint;" + insert)
            yield server.pid, lambda number: (write if number % 200 else checkpoint)(number)


def count_postgres(folder):
    (folder / "postmaster.pid").unlink()  # Its process still runs, on the original.
    command = [POSTGRES / "postgres", "--single", "-F", "-D", folder, "postgres"]
    query = "select count(*) from t having count(*) = (select max(n) from t)"  # Table and index.
    printed = subprocess.check_output(command, input=query, text=True, cwd="/", **OTHER)
    return int(printed.split('count = "')[1].partition('"')[0])


@contextlib.contextmanager
def mariadb_server(folder):
    """Yield a server that has recovered its data, and the command of its client."""
    socket = f"--socket={folder}.sock"
    options = [f"--datadir={folder}", f"--pid-file={folder}.pid", f"--tmpdir={folder.parent}"]
    options += ["--skip-networking", "--skip-grant-tables", "--user=root", "--log-warnings=0"]
    options += ["--innodb-log-file-size=4M", "--innodb-log-buffer-size=2M"]
    options += ["--innodb-buffer-pool-size=16M", "--innodb-data-file-path=ibdata1:5M:autoextend"]
    options += ["--aria-pagecache-buffer-size=1M", "--key-buffer-size=1M"]
    options += ["--innodb-max-dirty-pages-pct=0.001"]  # Otherwise it writes only its log.
    client = ["mariadb", "--no-defaults", socket, "-NBn"]
    with started(MARIADB, "--no-defaults", socket, *options) as server:

        def answers():
            assert server.poll() is None, "MariaDB has not started"
            return os.path.exists(f"{folder}.sock") and not subprocess.call([*client, "-e", "do 1"])

        try:
            eventually(answers, 60, str)
            yield server, client
        finally:
            server.kill()


@contextlib.contextmanager
def mariadb(folder):
    with mariadb_server(folder) as (server, client), started(*client, **PIPES) as process:
        table = "create table t(n int primary key, m int, filler text, key(m)) engine=innodb"
        asking(process, f"create database d; use d; {table}; select 1;")(0)
        yield server.pid, asking(process, "insert t values ({0}, -{0}, space(500)) returning n;")


def count_mariadb(folder):
    with mariadb_server(folder) as (_, client):
        query = "check table d.t extended; select n from d.t order by n"
        status, *rows = subprocess.check_output([*client, "-e", query], text=True).splitlines()
    assert status == "d.t\tcheck\tstatus\tOK"
    return count_in_order(rows)
