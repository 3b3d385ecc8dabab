"""A container's spec and status, and its log."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlencode

from podling.diagnosis.facts import Question
from podling.diagnosis.pod_summary import recovery_seconds
from podling.diagnosis.pods.case import Case
from podling.diagnosis.pods.log_excerpts import excerpt
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

LINES_SHOWN: Final = 5
LACKS_SERVER: Final = re.compile(
    r"connect|refused|resol|unavailable|reach|timed? ?out|starting up|not known|no such host"
    r"|not ready|wait|retry|can't find|no response|bad address",
    re.IGNORECASE,
)
"""Matches a line of a log whose program may be missing a server."""
_LINES_READ: Final = 200
_BYTES_READ: Final = 640 * 1024
_FIELDS: Final = {"initContainers": "initContainerStatuses", "containers": "containerStatuses"}


@dataclass(frozen=True, slots=True)
class Container:
    case: Case
    field: str
    """The list of the pod's spec that has it."""
    spec: Object
    status: Object

    @property
    def name(self) -> str:
        return str(self.spec["name"])

    @property
    def is_init(self) -> bool:
        """Whether it has to end before the others start. A sidecar does not."""
        return self.field == "initContainers" and self.spec.get("restartPolicy") != "Always"

    def __str__(self) -> str:
        return f"{'init container' if self.is_init else 'container'} {self.name}"

    def state(self, name: str) -> Object:
        return (self.status.get("state") or {}).get(name) or {}

    @property
    def is_running(self) -> bool:
        return "running" in (self.status.get("state") or ())

    @property
    def running_for(self) -> float:
        return self.case.facts.seconds_since(self.state("running").get("startedAt"))

    @property
    def last_end(self) -> Object:
        former = (self.status.get("lastState") or {}).get("terminated")
        return self.state("terminated") or former or {}

    @property
    def ended_ago(self) -> float:
        return self.case.facts.seconds_since(self.last_end.get("finishedAt"))

    @property
    def last_run(self) -> float:
        """The seconds for which it ran before its last end."""
        began = self.last_end.get("startedAt")
        return self.case.facts.seconds_since(began) - self.ended_ago if began else 0.0

    @property
    def has_recovered(self) -> bool:
        """Whether it has done its work, or has run clearly longer than the last time."""
        if self.is_init and self.state("terminated").get("exitCode") == 0:
            return True
        return self.is_running and self.running_for > recovery_seconds(self.last_run)

    def path(self, rest: str) -> str | None:
        """Return the JSON pointer of one of its fields in the template, if that has the field."""
        for index, each in enumerate(self.case.template_spec.get(self.field) or ()):
            if each.get("name") == self.name:
                for part in rest.split("/"):
                    each = (each or {}).get(part)
                return None if each is None else f"/{self.field}/{index}/{rest}"
        return None

    def is_subject_of(self, event: Object) -> bool:
        return str(event["involvedObject"].get("fieldPath")).endswith(f"{{{self.name}}}")

    def warning(self, reason: str, start: str = "") -> Object:
        """Return its latest Warning with this reason and start of the message, or {}."""
        for each in self.case.facts.warnings(self.case.pod):
            is_wanted = each.get("reason") == reason and each.get("message", "").startswith(start)
            if is_wanted and self.is_subject_of(each):
                return each
        return {}

    def last_lines(self, *, of_last_end: bool) -> list[str]:
        """Ask for the end of the log of its current run, or of the last one that has ended."""
        return [f"log: {each}" for each in self.log(of_last_end)[-LINES_SHOWN:]]

    def error_lines(self, *, of_last_end: bool) -> list[str]:
        """Like `last_lines`, but prefer those of an error."""
        return [f"log: {each}" for each in excerpt(self.log(of_last_end), LINES_SHOWN)]

    def log(self, of_last_end: bool) -> list[str]:
        pod = self.case.pod
        query = {"container": self.name, "tailLines": _LINES_READ, "limitBytes": _BYTES_READ}
        query |= {"previous": "true"} if of_last_end and not self.state("terminated") else {}
        path = f"{kinds.POD.path(meta.namespace(pod), meta.name(pod), 'log')}?{urlencode(query)}"
        body = self.case.facts.ask(Question(path, f"the log of {meta.key(pod)}")) or b""
        return [*filter(None, map(str.rstrip, body.decode(errors="replace").splitlines()))]

    def logs(self, *, of_last_end: bool) -> str:
        """Return the command for that log. Between two runs, it needs no `--previous`."""
        previous = ["--previous"] if of_last_end and self.is_running else []
        return self.case.kubectl("logs", meta.name(self.case.pod), "-c", self.name, *previous)


def containers(case: Case) -> Iterator[Container]:
    """Yield the pod's containers that have a status, in the order of their start."""
    status = case.pod.get("status") or {}
    for field, status_field in _FIELDS.items():
        statuses = {each.get("name"): each for each in status.get(status_field) or ()}
        for spec in case.spec.get(field) or ():
            if spec["name"] in statuses:
                yield Container(case, field, spec, statuses[spec["name"]])
