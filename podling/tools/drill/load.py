"""Generates the load during one round, and waits for the application while recording it."""

import contextlib
import itertools
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from podling.cluster.layout import Layout
from podling.cluster.waiting import Deadline
from podling.kube.objects import meta
from podling.kube.objects.volume_state import FINALIZER
from podling.launcher.chaos.injector import Injector
from podling.tools.drill import evidence, findings, inspector, url_requests
from podling.tools.drill.client import Client
from podling.tools.drill.command_loops import CommandLoop, Ledger, Shell
from podling.tools.drill.drill_faults import CLIENT_LABEL, DrillFaults
from podling.tools.drill.observer import Observer
from podling.tools.drill.pod_logs import PodLogs
from podling.tools.drill.reach import ONE_MACHINE, Reach
from podling.tools.drill.record import CHECK, NEVER, READ, WRITE, Record, Request
from podling.tools.drill.remote_stops import RemoteStops
from podling.tools.drill.scenario import DrillError, Scenario
from podling.tools.judging.commands import Command

CALM_SECONDS = 1.0
"""How long all requests must succeed before the application counts as working."""
CATCH_UP_SECONDS = 10.0
"""How long an application that looks healthy may take to answer."""
COMMANDS_PER_SECOND = 10.0


class FailsWithoutFault(DrillError):
    """Requests keep failing before the round's fault."""


@dataclass(frozen=True, slots=True)
class RunContext:
    """The state that all drills of a run share."""

    scenario: Scenario
    layout: Layout
    observer: Observer
    faults: DrillFaults
    injector: Injector
    shell: Shell
    ledger: Ledger
    clock: Callable[[], float]
    paces: dict[str, tuple[float, int]] = field(default_factory=dict)
    """For each source of requests, the rate and the number of busy connections, once known."""
    reach: Reach = ONE_MACHINE
    reached: set[str] = field(default_factory=set)
    """The workloads that the requests reached before the first fault."""
    needed: dict[str, bool] = field(default_factory=dict)
    """The value of `Record.needed`."""


class Load:
    """Keeps a record up to date during each wait. Its methods raise DrillError and OutOfTime."""

    def __init__(self, context: RunContext, record: Record) -> None:
        self._context = context
        self._scenario = scenario = context.scenario
        self._observer = context.observer
        self._record = record
        record.own_node = context.reach.node
        record.needed = context.needed
        self._stops = RemoteStops(context.reach, context.clock)
        self._client = Client(self._observer, scenario, context.paces, record.requests.append)
        self._loop = CommandLoop(context.shell, scenario.request_timeout, self._note, context.clock)
        self._sources = [each.source for each in scenario.requests()]
        self.logs = PodLogs(context.layout)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Send requests during the block, which begins when they succeed.

        In a quiet round, they are sent only from `end_quiet` on.
        """
        with contextlib.ExitStack() as stack:
            stack.callback(self.logs.close)
            stack.callback(self._client.stop)
            stack.callback(self._loop.stop)
            if self._record.own_node:
                stack.enter_context(
                    self._stops.watching(self._observer.api, self._scenario.namespace)
                )
            if self._record.node:  # The round before may have used up a database's standby.
                self._observer.wait(self._observer.have_standbys_caught_up, self._scenario.timeout)
            self.logs.open(self._observer.pods, os.SEEK_END)
            if self._record.quiet:  # The requests of the round before must come to an end.
                self.wait(lambda: False, 2 * CALM_SECONDS)
            else:
                self._start()
                self._warm_up()
            self._survey()
            yield

    @contextlib.contextmanager
    def by_hand(self) -> Iterator[None]:
        """Allow `run_once` during the block, and send no other requests."""
        with contextlib.closing(self.logs), contextlib.ExitStack() as stack:
            stack.callback(self._client.stop)
            if self._scenario.in_pod:
                self._start_client()
            yield

    def run_once(self, name: str, text: str) -> bool:
        """Run a command as one request, and return whether it has succeeded."""
        start = self._context.clock()
        with self._context.shell.start(name, self._client.wrap_command(text)) as command:
            self.wait(lambda: command.status is not None, self._scenario.request_timeout)
            if command.status != 0:
                return False
        self._context.ledger.note(Request(name, start, self._context.clock(), start))
        return True

    def end_quiet(self) -> None:
        """When all pods have been Ready for the quiet time, send each source's first request."""
        if self.wait_while_progressing(lambda: not self._observer.why_unhealthy()):
            self.wait(lambda: False, self._record.quiet)
        self._start()
        self.wait(lambda: {e.source for e in self._record.requests} == set(self._sources), NEVER)

    def _start(self) -> None:
        scenario = self._scenario
        if scenario.url or scenario.in_pod:
            self._start_client()
        if scenario.check:
            self._repeat(CHECK, itertools.repeat(scenario.check))
        if scenario.write:
            self._repeat(WRITE, iter(self._context.ledger))

    def _start_client(self) -> None:
        reach, record = self._context.reach, self._record
        node = reach.client_node(record.drill.kind, record.node, self._observer.ready_nodes())
        if not reach.is_here(node):  # Its node keeps no journal.
            record.reached_before = self._context.reached
        self._client.start(node, reach)

    def wait(self, condition: Callable[[], object], seconds: float) -> bool:
        def is_met() -> object:
            seen = self._context.faults.sightings() + self._stops.sightings()
            self._observer.refresh()
            self._record.see_pods(self._observer.pods, self._context.clock())
            self._record.see_workloads(self._observer.workloads.values())
            self._record.see_nodes(seen)
            self._inspect_lingering()
            self.logs.open(self._observer.pods)
            if problem := self._client.problem or self._loop.problem:
                raise DrillError(problem)
            return condition()

        return self._observer.wait(is_met, seconds)

    def wait_while_progressing(self, condition: Callable[[], object]) -> bool:
        """Wait for a condition, with a timeout that restarts when a pod becomes Ready or ends."""

        start = self._record.now

        def is_stalled() -> bool:
            nonlocal start
            if any(FINALIZER in meta.finalizers(pod) for pod in self._observer.pods):
                start = self._record.now  # A volume is moving, which takes any time.
            last = max(start, self._record.last_progress())
            graces = (
                p["metadata"].get("deletionGracePeriodSeconds", 0) for p in self._observer.pods
            )
            return self._record.now - last > self._scenario.timeout + max(graces, default=0)

        self.wait(lambda: condition() or is_stalled(), NEVER)
        return not is_stalled()

    def is_calm(self) -> bool:
        """Return whether requests succeed steadily since the last change reached the proxies."""
        return self.has_been_calm(self._record.last_change())

    def has_been_calm(self, since: float, seconds: float = CALM_SECONDS) -> bool:
        return self._record.calm_seconds(self._sources, since) >= seconds

    def finish(self, command: Command) -> str:
        """Wait for a command, and return its error. Raises DrillError if it hangs."""
        with command:
            if not self.wait(lambda: command.status is not None, self._scenario.timeout):
                error = self._context.shell.error(command)
                raise DrillError(f"{command.log.name} hangs, or needs a longer --timeout: {error}")
            return self._context.shell.error(command)

    def lost_values(self) -> dict[int, float]:
        """End the commands, and return each newly lost value with the time of its writing.

        A queue may have a backlog, so the time to recover begins anew whenever a value appears.
        """
        self._loop.stop()
        ledger = self._context.ledger
        shell = self._context.shell
        deadline = Deadline(self._record.recovery)
        fewest = NEVER
        while self._scenario.read:
            is_last = not deadline.remaining
            error = self.finish(shell.start(READ, self._client.wrap_command(self._scenario.read)))
            missing = ledger.missing(shell.logs / READ)
            if not (error or missing):
                break
            self._record.has_backlog = True
            if not error and len(missing) < fewest:
                fewest = len(missing)
                deadline = Deadline(self._record.recovery)
            elif is_last and error:
                raise DrillError(f"{READ} failed with {error}")
            elif is_last:
                return {number: ledger.acknowledged.pop(number) for number in missing}
        return {}

    def _repeat(self, name: str, texts: Iterator[str]) -> None:
        wanted = url_requests.per_second(self._scenario.rate) or COMMANDS_PER_SECOND
        rate, _ = self._context.paces.setdefault(name, (wanted, 0))
        self._sources.append(name)
        self._loop.start(name, map(self._client.wrap_command, texts), 1 / rate)

    def _warm_up(self) -> None:
        """Wait until requests succeed steadily. Raises FailsWithoutFault if they keep failing."""
        record = self._record

        def works() -> bool:
            firsts = {each.source: each.start for each in reversed(record.requests)}
            seconds = CATCH_UP_SECONDS / 2 if record.failures() else CALM_SECONDS
            return self.has_been_calm(max(firsts.values(), default=NEVER), seconds)

        def keeps_failing() -> bool:
            failures = record.failures()
            return bool(failures) and failures[-1].end > failures[0].start + CATCH_UP_SECONDS

        self.wait(lambda: works() or keeps_failing(), NEVER)
        if keeps_failing():
            seen = "; ".join(findings.errors(record.failures()))
            raise FailsWithoutFault(f"requests fail without any fault: {seen}")
        for failure in record.failures():
            record.requests.remove(failure)

    def _survey(self) -> None:
        record = self._record
        self._observer.survey(record)
        for pod in self._observer.pods:
            if CLIENT_LABEL in meta.labels(pod):
                record.client_address = pod["status"].get("podIP", "")
                record.client = inspector.inspect(self._context.layout, pod)
            elif life := record.lives.get(meta.uid(pod)):
                life.interior = inspector.inspect(self._context.layout, pod)
                if self._scenario.write:
                    life.written = inspector.written_files(
                        self._context.layout, pod, life.claim_mounts()
                    )
        for each in self._scenario.requests():
            if each.method == "GET" and not (each.header or each.expect_status):
                first = evidence.responding_addresses(record, each.source)
                served = (one.workload for one in record.lives.values() if one.address in first)
                record.paths |= dict.fromkeys(served, urlsplit(each.url).path or "/")

    def _inspect_lingering(self) -> None:
        """Inspect, once, each pod that is still running a second after its last SIGTERM."""
        for pod in self._observer.pods:
            life = self._record.lives.get(meta.uid(pod))
            if life is None or life.later or life.signals.keys() <= life.exits.keys():
                continue
            if self._record.now > max(life.signals.values()) + CALM_SECONDS:
                life.later = inspector.inspect(self._context.layout, pod)

    def _note(self, request: Request) -> None:
        self._context.ledger.note(request)
        self._record.requests.append(request)
