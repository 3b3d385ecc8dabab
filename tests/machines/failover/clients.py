"""Clients on every machine that commit numbers, and remember which server acknowledged each."""

import contextlib
import itertools
import socket
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import pg8000.exceptions
import pg8000.native

from tests.machines.lan import Machine
from tests.waiting import wait_for

PORT = 30543
PASSWORD = "swordfish"
TABLE = "create table if not exists payments (number bigint primary key)"
INSERT = "insert into payments values ({}) returning left(pg_walfile_name(pg_current_wal_lsn()), 8)"
FAILURES = OSError, pg8000.exceptions.Error
PACE = 0.05


class Commit(NamedTuple):
    number: int
    machine: str
    """The client's machine."""
    sent: float
    acknowledged: float
    timeline: int
    """Each promotion begins a new timeline, so this tells the servers apart."""


class _Socket(socket.socket):
    """Closes the file that pg8000 leaves with unsent bytes, which would fail when collected."""

    _file: Any = None

    def makefile(self, *arguments: Any, **options: Any) -> Any:
        self._file = super().makefile(*arguments, **options)
        return self._file

    def close(self) -> None:
        file, self._file = self._file, None
        with contextlib.suppress(OSError):
            if file:
                file.close()
        super().close()


@contextlib.contextmanager
def connect(machine: Machine, port: int, seconds: float) -> Iterator[Any]:
    """Connect from a machine to its own port of the database's Service."""
    with machine.call(_Socket) as stream:
        stream.settimeout(seconds)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stream.connect((machine.address, port))
        login = {"password": PASSWORD, "ssl_context": False}
        with pg8000.native.Connection("postgres", sock=stream, **login) as connection:
            yield connection


def superseded(commits: Sequence[Commit]) -> list[Commit]:
    """Return the commits that were sent to a server after its successor had acknowledged one."""
    first: dict[int, float] = {}
    for each in sorted(commits, key=lambda commit: commit.acknowledged):
        first.setdefault(each.timeline, each.acknowledged)
    return [
        each
        for each in commits
        if any(timeline > each.timeline and since < each.sent for timeline, since in first.items())
    ]


class Clients:
    """Each uses only its own machine, so one that is cut off keeps trying the server there."""

    def __init__(self, machines: Sequence[Machine], port: int = PORT, patience: float = 3) -> None:
        """A client connects again after `patience` seconds without an answer."""
        self.commits: list[Commit] = []
        self._machines = machines
        self._port = port
        self._patience = patience
        self._numbers = itertools.count(1)
        self._done = threading.Event()

    @contextlib.contextmanager
    def committing(self) -> Iterator[None]:
        self.query(self._machines[0], TABLE)
        self._done.clear()
        with ThreadPoolExecutor(len(self._machines)) as threads:
            running = [threads.submit(self._keep_committing, each) for each in self._machines]
            try:
                self.wait_for_commits(self._machines)
                yield
            finally:
                self._done.set()
            for each in running:
                each.result()

    def wait_for_commits(
        self, machines: Iterable[Machine], describe: Callable[[], str] = str, seconds: float = 120
    ) -> None:
        """Wait until the client of each machine has committed something that it sent from now."""
        names, now = {each.name for each in machines}, time.monotonic()
        wait_for(
            lambda: names <= {each.machine for each in self.since(now)},
            seconds,
            lambda: f"a commit from each of {sorted(names)}\n{describe()}",
        )

    def since(self, moment: float) -> list[Commit]:
        return [each for each in self.commits.copy() if each.sent > moment]

    def longest_pause(self, moment: float) -> float:
        """Return the most seconds without any commit, from a moment until the latest commit."""
        times = sorted(each.acknowledged for each in self.since(moment))
        return max(later - earlier for earlier, later in itertools.pairwise([moment, *times]))

    def check(self, machine: Machine) -> None:
        """Assert that no commit is lost, and that no two servers have acknowledged any at once."""
        commits = self.commits.copy()
        stored = {number for (number,) in self.query(machine, "table payments")}
        lost = [each for each in commits if each.number not in stored]
        assert not lost, f"{len(lost)} of {len(commits)} commits are lost, such as {lost[:3]}"
        assert not (late := superseded(commits)), f"a former primary acknowledged {late[:3]}"

    def query(self, machine: Machine, sql: str) -> Any:
        """Return the rows of a statement, which is repeated until it succeeds."""
        failure = ""

        def attempt() -> Any:
            nonlocal failure
            try:
                with connect(machine, self._port, 30) as connection:
                    return [connection.run(sql)]
            except FAILURES as error:
                failure = repr(error)
                return None

        return wait_for(attempt, 120, lambda: f"{sql} on {machine.name}: {failure}")[0]

    def _keep_committing(self, machine: Machine) -> None:
        while not self._done.wait(2 * PACE):
            with (
                contextlib.suppress(*FAILURES),
                connect(machine, self._port, self._patience) as connection,
            ):
                while not self._done.wait(PACE):
                    number, sent = next(self._numbers), time.monotonic()
                    [[timeline]] = connection.run(INSERT.format(number))
                    times = sent, time.monotonic()
                    self.commits.append(Commit(number, machine.name, *times, int(timeline, 16)))
