"""Detects that an operator could not do its work, from refused requests, statuses and Events."""

from collections.abc import Callable, Iterator, Sequence, Set
from typing import NamedTuple
from urllib.parse import urlencode

from podling.kube import kinds
from podling.kube.objects import meta
from podling.tools.explore.comparing.baseline import Observation
from podling.tools.explore.errors import Stuck
from podling.tools.explore.observing import fields, signals
from podling.tools.explore.observing.signals import Signal
from podling.tools.explore.observing.states import CLAIM, Masking
from podling.tools.explore.running.run import Run
from podling.tools.explore.running.supervised import SCANNED

QUOTE_MAX = 400
DISPENSABLE = "These requests are refused, but the operator continues without them"
_CONFLICT = "the object has been modified"
"""The API server's message for an update conflict, which any write may get by chance."""


class Refusal(NamedTuple):
    """A request of the operator that the API refused, and that has not succeeded since."""

    verb: str
    resource: str
    code: int
    message: str
    times: int

    @property
    def lacks_right(self) -> bool:
        """Whether RBAC denied it. This checks the message, since admission also returns 403."""
        words = (f" cannot {self.verb} resource ", "attempting to grant RBAC permissions")
        return self.code == 403 and any(each in self.message for each in words)

    def __str__(self) -> str:
        if self.code >= 500:
            return "an `exec` in a pod got no answer (see --exec)"
        return f"`{self.verb} {self.resource}` was refused with status {self.code}"


def refusals(run: Run, usual: Set[str] = frozenset()) -> list[Refusal]:
    query = urlencode({"user": run.operator.username})
    items = run.cluster.api.control("GET", f"refusals?{query}")["items"]
    found = (Refusal(**each) for each in items)
    return [each for each in found if str(each) not in usual]


def current_signals(run: Run) -> set[Signal]:
    """Return the current status signals and Warning Events of the custom objects."""
    snapshot = run.journal.snapshot
    found = {each for key, values in snapshot.now.items() for each in signals.of(key, values or {})}
    events = run.cluster.api.request("GET", f"{kinds.EVENT.path()}?fieldSelector=type!=Normal")
    for each in events["items"]:
        about = each["involvedObject"]
        message = each.get("message", "")
        group = about.get("apiVersion", "").rpartition("/")[0]
        if not fields.is_built_in(group) and _CONFLICT not in message:
            text = _format_message(run, message)
            found.add(Signal(f"{about.get('kind')} has the Warning: {text}", True))
    return found


def unexpected_signal(run: Run, usual: Set[str]) -> Signal | None:
    """Return a signal that is not in `usual`, preferably an alarm, or None if there is none."""
    new = (each for each in current_signals(run) if each.text not in usual)
    return max(new, key=lambda each: (each.is_alarm, each.text), default=None)


def require_rights(run: Run, usual: Set[str], is_dispensable: Callable[[Refusal], bool]) -> None:
    """Raise Stuck if RBAC denied a request that the operator needs. Others become remarks."""
    lacking = []
    for each in refusals(run, usual):
        if each.lacks_right and (each.resource.split(".")[0] == "events" or is_dispensable(each)):
            run.remarks.append((DISPENSABLE, str(each)))
        elif each.lacks_right:
            lacking.append(each)
    if lacking:
        # Keep kopf's optional listing of namespaces and CRDs out of the headline.
        lacking.sort(
            key=lambda each: each.verb == "list" and each.resource.split(".")[0] in SCANNED
        )
        summary = f"the operator lacks a right to {lacking[0].verb} {lacking[0].resource}"
        details = dict.fromkeys(_format_message(run, each.message) for each in lacking)
        raise Stuck(summary, "\n".join(details), {each.resource for each in lacking})


def check_refusals(run: Run, usual: Set[str], *, is_done: bool = False) -> str:
    """Check the refused requests that are not in `usual`, and describe one, or return "".

    Raises Stuck if RBAC denied a request, or if no status or Event reports the refusal. `is_done`
    means that the result looks right, which excuses denied reads but not denied writes.
    """
    require_rights(run, usual, lambda each: is_done and each.verb in ("get", "list", "watch"))
    refused = [each for each in refusals(run, usual) if not each.lacks_right]
    if not refused:
        return ""
    first = min(refused, key=lambda each: each.code)
    message = _format_message(run, first.message)
    values = (
        value for each in run.journal.snapshot.now.values() for value in (each or {}).values()
    )
    is_quoted = any(first.message in str(each) for each in values)
    if first.code >= 500 or is_quoted or unexpected_signal(run, usual):
        return f"{first} (the operator got: {message})"
    # Refused creations share one cause, an unreported bad value. Each update is a separate bug.
    origin = "a bad value" if first.verb == "create" else str(first)
    raise Stuck(f"{first}, and no status or Event says so", message, {origin})


def describe_obstacles(run: Run, seen: Sequence[Observation]) -> Iterator[str]:
    """Describe what may have kept the operator from a part of its work in a run without faults."""
    yield from (
        _format_message(run, one.text) for each in seen for one in each.signals if one.is_alarm
    )
    yield from map(str, refusals(run))
    classes = run.cluster.api.request("GET", kinds.STORAGE_CLASS.path())["items"]
    names = set(map(meta.name, classes))
    pending = {
        key
        for each in seen
        for key, values in each.snapshot.now.items()
        if key.kind == CLAIM and values and values.get(("status", "phase")) == "Pending"
        if values.get(("spec", "storageClassName")) not in names
    }
    if pending:
        yield (
            f"{min(pending)} stays Pending for lack of a StorageClass (the setup can create "
            "one, with the provisioner local.podling.io)"
        )


def _format_message(run: Run, message: str) -> str:
    """Return a message on one line, redacted and masked, for quoting in a report.

    A long message loses its middle, which is usually a whole object or a traceback.
    """
    text = " ".join(run.redacted_tail(message, 100).split()).rstrip(".")
    text = Masking(run.journal.snapshot.aliases).text(text)
    half = QUOTE_MAX // 2
    return text if len(text) <= QUOTE_MAX else f"{text[:half]} ... {text[-half:]}"
