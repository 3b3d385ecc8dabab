"""Selects the few observations from which a reader can see the cause of a finding. Pure."""

import re
from collections.abc import Iterable, Iterator, Mapping

from podling.kube.objects.meta import Object
from podling.tools.drill import causes, drills
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import NEVER, PodHistory, Record
from podling.tools.judging.report_text import counted

LINES_MAX = 3
"""The most lines to show of Events, of absent pods, and of each container's log."""
LOG_LINES_MAX = 9
WIDTH = 240
_ERROR = re.compile(r"(?i)(?!\s).*(error|fail|fatal|panic|exception|refused|denied|\b(err|wrn)\b)")


def warnings(events: Iterable[Object]) -> list[str]:
    """Describe Warning Events, leaving out repeats. Probes fail in most drills, and come last."""
    lines: dict[str, str] = {}
    for each in sorted(events, key=lambda event: event.get("reason") == "Unhealthy"):
        text = " ".join(f"{each.get('reason')}: {each.get('message')}".split())
        lines.setdefault(_pattern(text), f"{each['involvedObject'].get('name')} {text[:WIDTH]}")
    return list(lines.values())[:LINES_MAX]


def log_lines(finding: Finding, record: Record, logs: Mapping[tuple[str, str], str]) -> list[str]:
    """Quote the containers concerned, and the errors of the others.

    `logs` has the round's output by the pod's UID and the container. Lines that differ only in
    numbers count once, where they first appear, so that an access log does not bury the rest.
    """
    concerned = {finding.workload, record.drill.workload} - {""} or record.affected_workloads()

    def distance(key: tuple[str, str]) -> tuple[bool, ...]:
        pod = record.lives[key[0]]
        is_unready = pod.deleted == pod.ready_since(record.now) == NEVER
        return pod.name != finding.pod, not is_unready, not _errors(logs[key].splitlines())

    seen = {""}
    quoted = []
    for uid, container in sorted(logs, key=distance):
        pod = record.lives[uid]
        lines = []
        for line in logs[uid, container].splitlines():
            if _pattern(line) not in seen:
                seen.add(_pattern(line))
                lines.append(line)
        chosen = _errors(lines)[1 - LINES_MAX :]
        if pod.workload in concerned:
            chosen += [each for each in lines if each not in chosen][len(chosen) - LINES_MAX :]
        name = f"{pod.name}/{container}"
        quoted += [(pod.created, f"{name}: {each[:WIDTH]}") for each in lines if each in chosen]
    return [line for _, line in sorted(quoted[:LOG_LINES_MAX], key=lambda each: each[0])]


def absences(record: Record) -> list[str]:
    """Describe the pods whose downtime overlaps with the most failed requests."""
    failures = [each for each in record.failures() if each.end < record.judged_until]
    found = []
    for pod in record.lives.values():
        start, end = _absence(pod, record)
        heard = end + record.lag + causes.SLACK
        if count := sum(start <= each.end and each.start <= heard for each in failures):
            until = "on" if end == NEVER else f"to {end - record.began:.1f} s"
            text = f"{pod.name} on {pod.node}, from {start - record.began:.1f} s {until}, during "
            found.append((-count, f"{text}{count} of {counted(len(failures), 'failure')}"))
    return [text for _, text in sorted(found)[:LINES_MAX]]


def storage(record: Record) -> Iterator[str]:
    """Describe the mounted claims and the files outside them, for one pod per affected workload."""
    for workload in sorted(record.affected_workloads()):
        pods = record.ready(workload, record.began)
        for pod in sorted(pods, key=lambda each: _absence(each, record))[:1]:
            for name, claims in pod.claim_mounts().items():
                mounts = ", ".join(f"the claim {claim} at {path}" for path, claim in claims.items())
                files = ", ".join(pod.written.get(name, ())[:LINES_MAX])
                outside = f"; outside claims it wrote {files}" if files else ""
                yield f"{pod.name}/{name} mounts {mounts or 'no claim'}{outside}"


def _absence(pod: PodHistory, record: Record) -> tuple[float, float]:
    """Return when a pod from before the fault left, and when it or a replacement was Ready."""
    if pod.ready_since(record.began) == NEVER:
        return NEVER, NEVER
    start = min([pod.leaving, *(time for time, _ in pod.readiness if time > record.began)])
    if record.drill.kind in drills.ABRUPT and pod.node == record.node:
        start = record.began
    others = [each for each in record.lives.values() if each.workload == pod.workload]
    if pod.workload.startswith("statefulset/"):
        others = [each for each in others if each.name == pod.name]
    returns = (time for each in others for time, ready in each.readiness if ready and time > start)
    end = min(returns, default=pod.gone)
    return start, end if pod.signalled == NEVER else max(end, pod.gone)


def _errors(lines: Iterable[str]) -> list[str]:
    return list(filter(_ERROR.match, lines))


def _pattern(line: str) -> str:
    return re.sub(r"\b\w*\d\w*", "0", line[:WIDTH].strip())
