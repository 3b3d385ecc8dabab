"""Finds the workloads on which `--write` and `--read` depend, if their traffic reaches no pod.

An operator gets its work from the API, so no connection shows that it has done it. Instead, its
pods are paused: a new value must then stay away, and appear when they continue.
"""

from collections.abc import Iterator

from podling.kube.objects import meta, pod_state
from podling.tools.drill.load import Load, RunContext
from podling.tools.drill.record import READ, WRITE, Record
from podling.tools.drill.scenario import DrillError
from podling.tools.drill.workloads import Workload

PAUSE_SECONDS = 2.0
PAUSE_FACTOR = 3
"""A pause lasts this many times as long as a value usually takes, and at least `PAUSE_SECONDS`."""
SAMPLES = 3
"""Each value is written when the one before has appeared, which is the worst time for a poller."""


class Experiment:
    """Writes one value at a time. Its methods raise DrillError and OutOfTime."""

    def __init__(self, context: RunContext, record: Record) -> None:
        self._context = context
        self._recovery = record.recovery
        self._load = Load(context, record)
        self._writes = iter(context.ledger)

    def dependencies(self, names: set[str]) -> Iterator[tuple[str, bool]]:
        """Yield those of the workloads that values need, and whether each is only a worker."""
        with self._load.by_hand():
            usual = max(self._time_a_value() for _ in range(SAMPLES))
            for name in sorted(names):
                workload = self._context.observer.workloads.get(name)
                if workload is not None and self._can_pause(workload):
                    yield from self._try(workload, max(PAUSE_SECONDS, PAUSE_FACTOR * usual))

    def _can_pause(self, workload: Workload) -> bool:
        nodes = map(pod_state.node_name, workload.pods)
        return bool(workload.pods) and all(map(self._context.reach.is_here, nodes))

    def _try(self, workload: Workload, seconds: float) -> Iterator[tuple[str, bool]]:
        try:
            for pod in workload.pods:
                self._context.faults.pause(meta.name(pod))
            is_written = self._write()
            is_needed = not (is_written and self._appears(seconds))
            is_worker = is_needed and is_written and self._read()
        finally:
            self._context.faults.restore()
        self._load.wait_while_progressing(lambda: not self._context.observer.why_unhealthy())
        self._time_a_value()
        if is_needed:
            yield workload.name, is_worker

    def _time_a_value(self) -> float:
        start = self._context.clock()
        if not self._load.wait(self._write, self._recovery):
            raise DrillError(f"{WRITE} fails although all pods run")
        if not self._appears(self._recovery):
            raise DrillError(
                f"{READ} does not print all that {WRITE} has acknowledged, although the pods were "
                "at most paused for a moment; if the application needs longer, raise --recovery"
            )
        return self._context.clock() - start

    def _appears(self, seconds: float) -> bool:
        """The last reading begins after `seconds`, so that a slow one proves no absence."""

        def is_complete() -> bool:
            return self._read() and not self._context.ledger.missing(output)

        output = self._context.shell.logs / READ
        return self._load.wait(is_complete, seconds) or is_complete()

    def _write(self) -> bool:
        return self._load.run_once(WRITE, next(self._writes))

    def _read(self) -> bool:
        return self._load.run_once(READ, self._context.scenario.read)
