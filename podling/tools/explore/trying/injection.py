"""Carries out the fault of a schedule."""

import contextlib

from podling.cluster.api_faults import FaultRule, Match
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.meta import Object
from podling.tools.explore.errors import Skipped
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.running.run import Run, StepState

LAG_SECONDS = 1.0
DISCONNECTED_SECONDS = 0.5
ABSENT_SECONDS = 1.0
"""How long the cluster must be idle before a stopped operator or its blocked watches resume."""


def inject(run: Run, schedule: Schedule, revision: int) -> None:
    """Inject a schedule's fault, and return when it has ended.

    This also begins the schedule's step, unless the fault comes after it. `revision` is the
    resource version that an old view shows. Raises Skipped, and what `Run.wait` raises.
    """
    if schedule.is_at_rest:
        _restart(run, revision)
    elif schedule.write:
        _at_write(run, schedule, schedule.write)
    elif schedule.fault is Fault.OUTAGE:
        run.has_fault = True
        run.crash()
        run.begin(schedule.step)
        _outage(run, schedule)
    else:
        _in_watches(run, schedule)


def _restart(run: Run, revision: int) -> None:
    run.has_fault = True
    run.crash()
    if not revision:
        run.restart()
        return
    user = run.operator.username
    with run.cluster.faults.stale(at=str(revision), user=user, only_cached=True):
        run.restart()
        run.wait(lambda: run.is_step_done)
        # With stale reads it may retry a write forever, so wait only until progress stops.
        run.wait(lambda: run.pace.stalled >= run.scenario.settle)
    run.pace.reset_idle()


def _at_write(run: Run, schedule: Schedule, write: Write) -> None:
    fault = schedule.fault
    with _rule(run, fault, write) as rule:
        run.begin(schedule.step)
        run.has_fault = True  # The operator may exit for the fault before we see that it fired.
        run.wait(lambda: rule.fired or run.has_settled())
        if not rule.fired:
            raise Skipped("the operator did not make the write in this run", is_chance=True)
        if fault in (Fault.CRASH, Fault.OUTAGE):
            run.crash()
            _wait_for_poll(run)  # The rule must also refuse a request that is still on its way.
        elif fault is Fault.CONFLICT:
            # The object may be newer than the last poll, and `_touch` must know of it.
            _wait_for_poll(run)
        elif fault is Fault.BROKEN_WATCH:
            end = run.pace.elapsed + DISCONNECTED_SECONDS
            run.wait(lambda: run.pace.elapsed >= end or run.supervised.exits)
    run.pace.reset_idle()
    if fault is Fault.CONFLICT:
        _touch(run, write)
    elif fault is Fault.CRASH:
        run.restart()
    elif fault is Fault.OUTAGE:
        _outage(run, schedule)


def _rule(run: Run, fault: Fault, write: Write) -> FaultRule:
    faults = run.cluster.faults
    match = Match(user=run.operator.username, verb=write.verb, resource=write.resource)
    match |= Match(namespace=write.namespace, name=write.name, only_changes=True)
    if fault in (Fault.ERROR, Fault.CONFLICT):
        return faults.fail(500 if fault is Fault.ERROR else 409, **match | Match(nth=write.nth))
    if fault is Fault.LOST_RESPONSE:
        return faults.lose_response(**match | Match(nth=write.nth))
    return faults.cut_off(after=write.nth, **match)


def _outage(run: Run, schedule: Schedule) -> None:
    """Keep the operator down until the schedule's last step is over."""
    if schedule.later_steps:
        _wait_for_step(run, 0.2)
        if not run.is_step_done or run.failure:
            raise Skipped("the step does not end without the operator")
        run.begin(schedule.last_step)
    _wait_for_step(run, ABSENT_SECONDS)
    run.restart()


def _in_watches(run: Run, schedule: Schedule) -> None:
    faults = run.cluster.faults
    user = run.operator.username
    lag = min(LAG_SECONDS, run.scenario.settle / 2) if schedule.resource else None
    run.has_fault = True
    with faults.stale(lag=lag, user=user, verb="watch", resource=schedule.resource) as rule:
        run.begin(schedule.step)
        if lag:
            run.wait(lambda: not run.supervised.is_coming_up)
            _wait_for_step(run, 2 * lag)
        else:
            _wait_for_step(run, ABSENT_SECONDS)
            faults.expire(user=user, verb="watch").remove()
        if not rule.fired:
            raise Skipped("the operator does not watch the resource")
    run.pace.reset_idle()


def _wait_for_poll(run: Run) -> None:
    began = run.pace.elapsed
    run.wait(lambda: run.pace.elapsed > began)


def _wait_for_step(run: Run, rest: float) -> None:
    """Wait for `rest` idle seconds, or longer while the step runs, as `kubectl delete` may."""
    blocked = run.scenario.settle + run.usual_seconds[run.step]
    run.wait(lambda: run.pace.idle >= (blocked if run.step_state is StepState.RUNNING else rest))


def _touch(run: Run, write: Write) -> None:
    """Update the object, so that the operator gets the watch event that a real conflict implies.

    This write only adds a field manager, so there is nothing for the operator to act upon.
    """
    plural, _, group = write.resource.partition("/")[0].partition(".")
    entry = {"manager": "podling-explore", "operation": "Update", "fieldsType": "FieldsV1"}
    entry_fields: Object = {"f:metadata": {"f:annotations": {"f:podling.io/conflict": {}}}}
    for key, api_version in list(run.journal.versions.items()):
        if key.group == group and write.is_about(key):
            kind = Kind(
                group, api_version.rpartition("/")[2], key.kind, plural, bool(key.namespace)
            )
            value = entry | {"apiVersion": api_version, "fieldsV1": entry_fields}
            patch = [{"op": "add", "path": "/metadata/managedFields/-", "value": value}]
            with contextlib.suppress(errors.ApiError):  # It is gone, or is of another kind.
                path = kind.path(key.namespace, key.name)
                media_type = "application/json-patch+json"
                run.cluster.api.request("PATCH", path, patch, content_type=media_type)
