"""Keeps a program writing to a volume, from a process that never waits for the test's.

python -m tests.podling.operate.volumes.workloads NAME FOLDER RATE
"""

import contextlib
import itertools
import os
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tests.podling.operate.volumes import databases, file_writers
from tests.podling.operate.volumes.databases import SQLITE, python, redis


class Workload(NamedTuple):
    serving: Callable
    """Starts the program in a directory, and yields its ID with a function that makes a write."""
    count: Callable
    """Checks a copy of that directory, and returns the number of its last write."""
    is_installed: object = True


def _script(text, count):
    return Workload(partial(python, text), count)


def _redis(percentage, filler=0):
    options = ["--auto-aof-rewrite-min-size", "1", "--auto-aof-rewrite-percentage", percentage]
    serving = lambda folder: redis(folder, *options, filler=filler)  # noqa: E731
    return Workload(serving, databases.count_redis, shutil.which("redis-server"))


WORKLOADS = {
    "sqlite-wal": _script(SQLITE, databases.count_sqlite),
    "sqlite-rollback": _script(SQLITE.replace("=wal", "=delete"), databases.count_sqlite),
    "redis": _redis("0"),
    "redis-large": _redis("0", filler=2 << 20),
    "redis-rewriting": _redis("1"),
    "postgres": Workload(databases.postgres, databases.count_postgres, databases.POSTGRES),
    "mariadb": Workload(databases.mariadb, databases.count_mariadb, databases.MARIADB),
    "mmap": _script(databases.MAPPING, databases.count_mapping),
    "ordered": _script(file_writers.ORDERED, file_writers.count_ordered),
    "uploads": _script(file_writers.UPLOADS, file_writers.count_uploads),
    "log": _script(file_writers.LOG, file_writers.count_log),
}


@contextlib.contextmanager
def writing(name, folder, rate):
    """Yield the program's ID, and a function that returns its last acknowledged write."""
    command = [sys.executable, "-m", __name__, name, folder, str(rate)]
    with subprocess.Popen(command, cwd=Path(__file__).parents[4], **databases.PIPES) as driver:

        def acknowledged():
            print(file=driver.stdin)
            return int(driver.stdout.readline())

        yield int(driver.stdout.readline()), acknowledged


def _drive(name, folder, rate):
    with WORKLOADS[name].serving(Path(folder)) as (pid, write):
        os.write(1, b"%d\n" % pid)
        due = time.perf_counter()
        for number in itertools.count(1):
            write(number)
            due = max(due + 1 / float(rate), time.perf_counter() - 0.1)
            while select.select([sys.stdin], [], [], max(0, due - time.perf_counter()))[0]:
                if not sys.stdin.readline():
                    return
                os.write(1, b"%d\n" % number)


if __name__ == "__main__":
    _drive(*sys.argv[1:])
