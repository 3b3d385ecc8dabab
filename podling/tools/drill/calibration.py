"""Sends requests before any fault, to check that they reach pods and to find a sustainable rate."""

from collections.abc import Iterator
from dataclasses import replace

from podling.tools.drill import client_script, evidence, url_requests
from podling.tools.drill.drills import Drill
from podling.tools.drill.load import COMMANDS_PER_SECOND, FailsWithoutFault, Load, RunContext
from podling.tools.drill.record import CHECK, READ, WRITE, Record
from podling.tools.drill.scenario import DrillError

STEP = 4
"""The divisor for the rate of a source whose requests partly fail. Lower rates are not divided."""


def calibrate(context: RunContext, recovery: float) -> list[str]:
    """Fill in the context's paces, and return notes for the user. Raises DrillError, OutOfTime."""
    while True:
        record = Record(Drill("", ""), 0.0, recovery, context.clock())
        try:
            _try(context, record)
            context.reached.update(evidence.reached_workloads(record))
            return list(_notes(context, record))
        except FailsWithoutFault:
            working = {each.source for each in record.requests if not each.failure}
            for source in {each.source for each in record.failures()}:
                rate, _ = context.paces[source]
                if source not in working or rate < STEP:
                    raise
                context.paces[source] = rate / STEP, 0


def unseen_commands(context: RunContext, recovery: float) -> Iterator[str]:
    """Yield each command option that reaches no pod. Each runs alone, to isolate its traffic."""
    scenario = context.scenario
    if sum(map(bool, (scenario.url, scenario.check, scenario.write))) < 2:
        return
    scenario = replace(scenario, url=(), request="", header=(), data="", expect_status=())
    alone = {}
    if scenario.check:
        alone[CHECK] = replace(scenario, write="", read="")
    if scenario.write:
        alone[WRITE] = replace(scenario, check="")
    for name, each in alone.items():
        record = Record(Drill("", ""), 0.0, recovery, context.clock())
        with Load(replace(context, scenario=each), record).running():
            # Discard the traffic until the command's first exit, which may include earlier load.
            record.traffic = [one for one in record.traffic if one.time > record.requests[0].end]
        if not evidence.reached_workloads(record):
            yield name


def _try(context: RunContext, record: Record) -> None:
    load = Load(context, record)
    with load.running():
        for source, statuses in _statuses(record).items():
            if not evidence.reached_workloads(
                record, evidence.responding_addresses(record, source)
            ):
                raise DrillError(
                    f"no request reached a pod of the application: {source} got the status "
                    f"{min(statuses)} from somewhere else, such as an Ingress that redirects"
                )
        if lost := load.lost_values():
            raise DrillError(
                f"without any fault, {READ} does not print all that {WRITE} has acknowledged, "
                f"such as {min(lost)}"
            )
    if record.has_backlog:
        starts = [each.start for each in record.requests if each.source == WRITE]
        context.paces[WRITE] = len(starts) / (record.now - starts[0]), 0


def _notes(context: RunContext, record: Record) -> Iterator[str]:
    given = url_requests.per_second(context.scenario.rate)
    wanted = dict.fromkeys(context.paces, given or COMMANDS_PER_SECOND)
    for each in context.scenario.requests():
        wanted[each.source] = url_requests.per_second(each.rate) or client_script.RATE
        if min(_statuses(record)[each.source]) >= 300 and not each.expect_status:
            yield f"{each.source} only redirects. If that leads to a login, give --header."
    for source, (rate, _) in context.paces.items():
        if rate < wanted[source]:
            yield (
                f"The rate of {source} was lowered to {rate:.1f}/s, which the application can "
                "sustain."
            )
    if context.scenario.url and not any(busy for _, busy in context.paces.values()):
        advice = "To test whether SIGTERM cuts off running requests, give a URL that is slower"
        is_limited = any(each.rate for each in context.scenario.requests())
        yield f"{advice}, or a higher --rate." if is_limited else f"{advice}."


def _statuses(record: Record) -> dict[str, set[int]]:
    found: dict[str, set[int]] = {}
    for each in record.requests:
        if each.status:
            found.setdefault(each.source, set()).add(each.status)
    return found
