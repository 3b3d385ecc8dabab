"""Carries out runs side by side, and keeps the files that a finding needs from one."""

import contextlib
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import TypeVar

from podling.explore.results import Finding
from podling.explore.run import Run
from podling.explore.scenario import Scenario
from podling.explore.trials import Problem
from podling.judging import commands
from podling.testing.handle import ClusterFork

LOG_LINES = 12
LOG_BYTES = 4 << 20

Item = TypeVar("Item")
Result = TypeVar("Result")


class Runs:
    """The runs of one exploration, each in a thread and in a fork of `parent`."""

    def __init__(self, parent: ClusterFork, scenario: Scenario, timelines: Path | None) -> None:
        self.parent = parent
        self.parallel = 1 if str(scenario.webhook_port).isdigit() else scenario.parallel
        self.done = self.total = 0
        """The counts of the latest call of `each`."""
        self._scenario = scenario
        self._timelines = timelines
        self._stop = threading.Event()
        self._lock = threading.Lock()

    def new(self) -> Run:
        return Run(self.parent, self._scenario, self._stop)

    def each(self, work: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
        """Do the work in parallel. If one part fails, or on Ctrl-C, all have ended on return."""
        with ThreadPoolExecutor(self.parallel, "explore") as threads:
            try:
                futures = [threads.submit(work, item) for item in items]
                self.done, self.total = 0, len(futures)
                for future in as_completed(futures):
                    future.result()
                    self.done += 1
            except BaseException:
                self._stop.set()
                threads.shutdown(cancel_futures=True)
                self._stop.clear()
                raise
        return [future.result() for future in futures]

    @contextlib.contextmanager
    def limited(self, seconds: float) -> Iterator[None]:
        """Interrupt the runs of the block once that time has passed."""
        timer = threading.Timer(min(seconds, threading.TIMEOUT_MAX), self._stop.set)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            timer.join()
        self._stop.clear()

    def finding(self, run: Run, problem: Problem, name: str) -> Finding:
        """End the operator of a run, and save its log and the timeline."""
        run.crash()  # Or else a hot loop would go on while the timeline is written.
        log = run.log(LOG_LINES)
        secrecy = self._scenario.secrecy
        with self._lock:
            self._timelines = self._timelines or Path(tempfile.mkdtemp(prefix="podling-explore-"))
        timeline = run.record().export(self._timelines, name, secrecy.object)
        log_file = timeline.with_suffix(".log")
        whole = secrecy.output(commands.ending(run.operator.log_file, LOG_BYTES))
        log_file.write_bytes(whole.encode())
        return Finding(problem, {}, log, log_file, timeline)
