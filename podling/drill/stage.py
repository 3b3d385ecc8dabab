"""The application under steady requests during one round, and the ways to wait for it."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from podling.cluster.waiting import Deadline
from podling.drill import findings
from podling.drill.client import Client
from podling.drill.command_loops import CHECK, READ, WRITE, CommandLoop, Ledger, Shell
from podling.drill.observer import Observer
from podling.drill.record import NEVER, Record, Request
from podling.drill.scenario import DrillError, Scenario
from podling.kube.objects import meta
from podling.launcher.chaos.drill_faults import CLIENT_LABEL, DrillFaults
from podling.launcher.chaos.injector import Injector

CALM_SECONDS = 1.0
"""How long all requests must succeed before the application counts as working."""
CATCH_UP_SECONDS = 10.0
"""How long an application that looks healthy may take to answer, or to show a written value."""


@dataclass(frozen=True, slots=True)
class Equipment:
    """What lasts from the first drill to the last."""

    scenario: Scenario
    observer: Observer
    faults: DrillFaults
    injector: Injector
    shell: Shell
    ledger: Ledger
    clock: Callable[[], float]


class Stage:
    """Keeps a record up to date during each wait. Its methods raise DrillError and OutOfTime."""

    def __init__(self, equipment: Equipment, record: Record) -> None:
        self._equipment = equipment
        self._scenario = scenario = equipment.scenario
        self._observer = equipment.observer
        self._record = record
        self._client = Client(self._observer.api, scenario, record.requests.append)
        self._loop = CommandLoop(
            equipment.shell, scenario.request_timeout, self._note, equipment.clock
        )
        self._sources = list(scenario.url)

    @contextlib.contextmanager
    def loaded(self) -> Iterator[None]:
        """Send requests during the block, which begins when they succeed."""
        scenario = self._scenario
        with contextlib.ExitStack() as stack:
            stack.callback(self._client.stop)
            stack.callback(self._loop.stop)
            if scenario.url:
                nodes = [n for n in self._observer.ready_nodes() if n != self._record.node]
                if not nodes:
                    raise DrillError("no node is Ready for the client pod; see: podling status")
                self._client.start(nodes[0])
            if scenario.check:
                self._sources.append(CHECK)
                self._loop.start(CHECK, itertools.repeat(scenario.check))
            if scenario.write:
                self._sources.append(WRITE)
                self._loop.start(WRITE, iter(self._equipment.ledger))
            self._warm_up()
            yield

    def wait(self, condition: Callable[[], object], seconds: float) -> bool:
        def is_met() -> object:
            seen = self._equipment.faults.sightings()
            self._observer.look()
            self._record.see_pods(self._observer.pods, self._equipment.clock())
            self._record.see_nodes(seen)
            if problem := self._client.problem or self._loop.problem:
                raise DrillError(problem)
            return condition()

        return self._observer.wait(is_met, seconds)

    def wait_while_moving(self, condition: Callable[[], object]) -> bool:
        """Give up only when no pod has become Ready or has ended for the length of the timeout."""

        def is_stalled() -> bool:
            last = max(start, self._record.last_progress())
            graces = (
                p["metadata"].get("deletionGracePeriodSeconds", 0) for p in self._observer.pods
            )
            return self._record.now - last > self._scenario.timeout + max(graces, default=0)

        start = self._record.now
        self.wait(lambda: condition() or is_stalled(), NEVER)
        return not is_stalled()

    def is_calm(self) -> bool:
        """Return whether requests succeed since the proxies have heard of each pod's readiness."""
        return self.has_been_calm(self._record.last_change())

    def has_been_calm(self, since: float, seconds: float = CALM_SECONDS) -> bool:
        return self._record.calm(self._sources, since) >= seconds

    def run(self, name: str, text: str) -> str:
        """Run a command once, and return its error. Raises DrillError if it hangs."""
        with self._equipment.shell.start(name, text) as command:
            if not self.wait(lambda: command.status is not None, self._scenario.timeout):
                error = self._equipment.shell.error(command)
                raise DrillError(f"{name} hangs, or needs a longer --timeout: {error}")
            return self._equipment.shell.error(command)

    def lost_values(self) -> dict[int, float]:
        """Return the values that are newly gone, each with the time of its acknowledgement."""
        ledger = self._equipment.ledger
        until = self._equipment.clock()
        deadline = Deadline(CATCH_UP_SECONDS)
        while self._scenario.read:
            is_last = not deadline.remaining
            error = self.run(READ, self._scenario.read)
            missing = ledger.missing(self._equipment.shell.logs / READ, until)
            if error and is_last:
                raise DrillError(f"{READ} failed with {error}")
            if is_last or not (error or missing):
                return {number: ledger.acknowledged.pop(number) for number in missing}
        return {}

    def _warm_up(self) -> None:
        """An application that fails now and then by itself must not get findings for that."""
        record = self._record

        def works() -> bool:
            firsts = {each.source: each.start for each in reversed(record.requests)}
            seconds = CATCH_UP_SECONDS / 2 if record.failures() else CALM_SECONDS
            return self.has_been_calm(max(firsts.values(), default=NEVER), seconds)

        def keeps_failing() -> bool:
            return any(each.end > record.start + CATCH_UP_SECONDS for each in record.failures())

        self.wait(lambda: works() or keeps_failing(), NEVER)
        if keeps_failing():
            seen = "; ".join(findings.errors(record.failures()))
            raise DrillError(f"requests fail without any fault: {seen}")
        for failure in record.failures():
            record.requests.remove(failure)
        if lost := self.lost_values():
            raise DrillError(
                f"without any fault, {READ} does not print all that {WRITE} has acknowledged, "
                f"such as {min(lost)}"
            )
        record.serving = self._observer.serving()
        for pod in self._observer.pods:
            if CLIENT_LABEL in meta.labels(pod):
                record.client_address = pod["status"].get("podIP", "")

    def _note(self, request: Request) -> None:
        self._equipment.ledger.note(request)
        self._record.requests.append(request)
