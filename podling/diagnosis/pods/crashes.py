"""Containers that keep ending."""

import re
from typing import Final

from podling.diagnosis import pod_summary
from podling.diagnosis.findings import Finding
from podling.diagnosis.pod_summary import ENDS_MIN, LONG_RUN, MEMORY_SECONDS, SET_UP
from podling.diagnosis.pods import closed_machine, images, refused_writes
from podling.diagnosis.pods.case import CERTAIN, LIKELY, Case
from podling.diagnosis.pods.containers import LACKS_SERVER, Container, containers
from podling.kube.objects import conditions, quantity

RECENT: Final = 300
"""How many seconds before a run an Event may have been written, and still explain its end."""
HELD: Final = ("CrashLoopBackOff", "RunContainerError", "PostStartHookError")
"""The reasons for which a container waits between two of its ends."""
_FRAME: Final = re.compile(r"log: \s+at ")
_LOST: Final = ("Unknown", "ContainerStatusUnknown")
"""The reasons of a container that ended with its node."""


def find(case: Case) -> Finding | None:
    for container in containers(case):
        if container.last_end and _keeps_ending(container):
            found = explain(container)
            if not may_pass(container, found):
                return found
    return None


def _keeps_ending(container: Container) -> bool:
    reason = container.last_end.get("reason")
    if container.is_init and container.state("terminated").get("exitCode") == 0:
        return False
    case = container.case
    if conditions.status_of(case.pod, SET_UP) == "False" or container.ended_ago > case.uptime + 1:
        return False  # It has not ended since its node was stopped.
    if reason == "OOMKilled":
        return not container.is_running or container.running_for < MEMORY_SECONDS
    if reason in _LOST or container.has_recovered or container.last_run > LONG_RUN:
        return False
    if reason in pod_summary.START_ERRORS:
        return case.age >= CERTAIN
    # The count of restarts never falls, so only a back-off shows that they follow each other.
    is_held = container.state("waiting").get("reason") in HELD
    back_off = container.warning("BackOff")
    if not is_held and not (back_off and case.seconds_since(back_off) < 2 * LONG_RUN):
        return False
    ends = container.status.get("restartCount", 0) + (not container.is_running)
    return bool(ends >= ENDS_MIN and case.uptime >= LIKELY)


def may_pass(container: Container, found: Finding) -> bool:
    """Whether the program may only miss a server that is still starting."""
    if found.cause != "crash":
        return False
    pull = container.warning("ImageNotPulled").get("message")
    said = [each for each in found.evidence if each != pull and not _FRAME.match(each)]
    is_plausible = not said or any(map(LACKS_SERVER.search, said))
    return is_plausible and container.case.may_wait_for_others(container.ended_ago)


def explain(container: Container, trouble: str = "keeps crashing") -> Finding:
    """Say why a container ended last."""
    case, ended = container.case, container.last_end
    if ended.get("reason") == "OOMKilled":
        return _out_of_memory(container)
    is_unstarted = ended.get("reason") in pod_summary.START_ERRORS
    lines = [] if is_unstarted else container.error_lines(of_last_end=True)
    fallback = container.warning("ImageNotPulled").get("message", "")
    if is_unstarted and "$(" in "".join((container.spec.get("command") or [""])[:1]):
        ended = ended | {"message": ""}  # It quotes the command, whose variable may be a Secret.
    how = f"its {container} {pod_summary.ending(ended)}"
    cannot_run = is_unstarted or ended.get("exitCode") in (126, 127)
    # The image's own command is unknown, so a stand-in for it ends at once.
    has_no_command = not (container.spec.get("command") or container.spec.get("args"))
    if fallback and (cannot_run or (has_no_command and ended.get("exitCode") == 0)):
        return images.not_pulled(container, fallback, [f"Without the image, {how}.", *lines])
    closed = container.warning("PathNotGiven")
    if closed and case.seconds_since(closed) <= container.ended_ago + container.last_run + RECENT:
        cause, _, remedy = closed.get("message", "").rpartition(". ")
        return case.finding("path-not-given", f"{trouble}: {how}", remedy, [f"{cause}.", *lines])
    if cannot_run:
        is_missing = ended.get("exitCode") == 127
        mend = "Install what is missing in the image, or correct" if is_missing else "Correct"
        remedy = case.edit(f"{mend} the command of the {container}")
        return case.finding("command", f"cannot run: {how}", remedy, lines)
    if refused := refused_writes.find(container, of_last_end=True):
        return refused
    if refused := closed_machine.find(container, of_last_end=True):
        return refused
    hook = container.warning("FailedPostStartHook")
    if hook and case.seconds_since(hook) <= container.ended_ago + container.last_run + RECENT:
        predicate = f"keeps restarting: the postStart hook of its {container} fails"
        return case.finding("hook", predicate, case.edit("Correct the hook"), [hook["message"]])
    if ended.get("exitCode") == 0:
        predicate = f"keeps restarting: its {container} ends with code 0, but has to keep running"
        remedy = case.edit("Mend what makes it end, or run it in the foreground, or use a Job")
        return case.finding("exits", predicate, remedy, [*lines, fallback], is_symptom=True)
    if not lines and ended.get("message"):
        lines = [pod_summary.with_cause("Its last message", ended["message"])]
    remedy = f"Read its log: {container.logs(of_last_end=True)}"
    return case.finding("crash", f"{trouble}: {how}", remedy, [*lines, fallback], is_symptom=True)


def _out_of_memory(container: Container) -> Finding:
    case = container.case
    predicate = f"runs out of memory: its {container} was killed"
    limit = ((container.spec.get("resources") or {}).get("limits") or {}).get("memory")
    if not limit:
        remedy = case.edit("Request the memory that it needs")
        return case.finding("memory", f"{predicate}, and has no limit of its own", remedy)
    raised = str(max(quantity.parse(limit) * 2, quantity.parse("128Mi")))
    path = container.path("resources/limits/memory")
    remedy = case.change(f"Raise the limit, for example to {raised}", path, raised)
    return case.finding("memory", f"{predicate} at its limit of {limit}", remedy)
