"""Runs the user's commands on this machine: once, or again and again as requests."""

import itertools
import re
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from podling.cluster.waiting import Deadline
from podling.tools.drill.record import ERROR, TIMEOUT, WRITE, Request
from podling.tools.drill.scenario import NUMBER
from podling.tools.judging.commands import Command, CommandError, read_log_end
from podling.tools.preview.secrecy import Secrecy

ERROR_MAX = 300
_VALUE = re.compile(rb"(?<!\d)1\d{9}(?!\d)")


@dataclass(frozen=True, slots=True)
class Shell:
    """Starts commands. Each name has a log of its own, with the output of its latest command."""

    environment: Mapping[str, str]
    cwd: Path | None
    logs: Path
    secrecy: Secrecy

    def start(self, name: str, text: str) -> Command:
        (self.logs / name).unlink(missing_ok=True)
        return Command(text, self.environment, self.logs / name, self.cwd)

    def error(self, command: Command) -> str:
        """Describe how a command has failed, or return nothing if it has succeeded."""
        if (status := command.status) == 0:
            return ""
        problem = "it did not end in time" if status is None else f"exit status {status}"
        output = " ".join(self.secrecy.output(read_log_end(command.log)).split())
        return f"{problem}: {output[-ERROR_MAX:]}" if output else problem


class Ledger:
    """The numbered values that `--write` has stored, and that were not yet reported as lost.

    They have ten digits, so that no line number or count in the output of `--read` is taken for
    one. They fit in 32 bits, and begin above those of the runs of the last days.
    """

    def __init__(self, write: str, now: float) -> None:
        self._write = write
        self._numbers = itertools.count(10**9 + int(now) % 10**7 * 100)
        self._current = 0
        self.acknowledged: dict[int, float] = {}

    def __iter__(self) -> Iterator[str]:
        """Yield the command of each write. Only one may run at a time."""
        for number in self._numbers:
            self._current = number
            yield self._write.replace(NUMBER, str(number))

    def note(self, request: Request) -> None:
        if request.source == WRITE and not request.failure:
            self.acknowledged[self._current] = request.end

    def missing(self, output: Path) -> list[int]:
        """Return the acknowledged values that the output lacks."""
        due = set(self.acknowledged)
        with output.open("rb") as lines:
            for line in lines:
                due.difference_update(map(int, _VALUE.findall(line)))
        return sorted(due)


class CommandLoop:
    """Runs one command after another in a thread, and reports each as a request."""

    def __init__(
        self,
        shell: Shell,
        timeout: float,
        report: Callable[[Request], None],
        clock: Callable[[], float],
    ) -> None:
        self._shell = shell
        self._timeout = timeout
        self._report = report
        self._clock = clock
        self._stopping = threading.Event()
        self._threads: list[threading.Thread] = []
        self.problem = ""
        """Why a loop has stopped reporting requests, or "" while all work."""

    def start(self, name: str, texts: Iterator[str], period: float) -> None:
        thread = threading.Thread(target=self._repeat, args=(name, texts, period), daemon=True)
        thread.start()
        self._threads.append(thread)

    def stop(self) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def _repeat(self, name: str, texts: Iterator[str], period: float) -> None:
        due = Deadline(0)
        try:
            while not self._stopping.wait(max(due.remaining, period / 2)):
                due = Deadline(period)
                self._run(name, next(texts))
        except (CommandError, OSError) as error:
            self.problem = str(error)

    def _run(self, name: str, text: str) -> None:
        start = self._clock()
        with self._shell.start(name, text) as command:
            deadline = Deadline(self._timeout)
            while command.status is None and deadline.remaining:
                if self._stopping.wait(0.01):
                    return
            error = self._shell.error(command)
            failure = TIMEOUT if command.status is None else ERROR
            self._report(Request(name, start, self._clock(), start, error and failure, error))
