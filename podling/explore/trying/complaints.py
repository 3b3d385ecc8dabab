"""The signs that an operator could not do its work: in a status, in Events, and in refusals."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from podling.explore.comparing.baseline import Observation
from podling.explore.observing.records import FAILURE
from podling.explore.observing.states import CLAIM, Snapshot
from podling.explore.running.run import Run
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.comparison import dotted
from podling.testing.handle import ClusterHandle

_REQUESTS = re.compile(r"^apiserver_request_total\{(.*)\} (\S+)$", re.MULTILINE)
_VERBS = {"POST": "create", "PUT": "update", "APPLY": "patch"}
"""The verbs of RBAC, where the metric has another."""
_REFUSALS = ("400", "403", "422")


class _Outcome(NamedTuple):
    verb: str
    resource: str
    code: str

    @property
    def is_unanswered_exec(self) -> bool:
        return self.resource == "pods/exec" and self.code.startswith("5")

    @property
    def is_refusal(self) -> bool:
        return self.is_unanswered_exec or (bool(self.resource) and self.code in _REFUSALS)

    def __str__(self) -> str:
        if self.is_unanswered_exec:
            return "an `exec` in a pod got no answer (see --exec)"
        return f"`{self.verb} {self.resource}` was refused with status {self.code}"


def in_statuses(snapshot: Snapshot) -> set[str]:
    found = set()
    for key, values in snapshot.now.items():
        for path, value in (values or {}).items():
            if path[0] == "status" and path[-1] != "type" and isinstance(value, str) and value:
                # A condition such as Failed, or a field such as `error`, says so by its name.
                name = path[-2] if value == "True" else path[-1]
                if FAILURE.search(f"{name} {value}"):
                    found.add(f"{key} has {dotted(path)}: {value}")
    return found


def to_user(run: Run) -> set[str]:
    """Return what `kubectl describe` shows of the trouble of custom objects."""
    events = run.cluster.api.request("GET", f"{kinds.EVENT.path()}?fieldSelector=type!=Normal")
    return in_statuses(run.journal.snapshot) | {
        f"the Event {each.get('reason')}"
        for each in events["items"]
        if "." in each["involvedObject"].get("apiVersion", "")
        and "has been modified" not in each.get("message", "")
    }


def refused(run: Run) -> set[str]:
    """Describe the requests that the API has refused during a run."""
    return {str(each) for each in _outcomes(run.cluster) - _outcomes(run.parent) if each.is_refusal}


def of_run(run: Run) -> set[str]:
    return to_user(run) | refused(run)


def obstacles(run: Run, seen: Sequence[Observation]) -> set[str]:
    """Describe what may have kept the operator from a part of its work in a run without faults."""
    return {*_lasting_refusals(run, seen), *_claims_without_class(run, seen)}


def _lasting_refusals(run: Run, seen: Sequence[Observation]) -> Iterator[str]:
    """The metric names neither users nor objects, so it is set against what the operator did."""
    roles = run.cluster.rbac.suggest(run.operator.username, include_denied=True).objects
    rules = [rule for role in roles for rule in role.get("rules", ())]
    # A creation that succeeds is usually that of another object.
    successes = Counter(
        (request.verb, request.resource.replace(f".{request.key.group}", ""))
        for each in seen
        for request in each.requests
        if request.verb != "create"
    )
    outcomes = _outcomes(run.cluster) - _outcomes(run.parent)
    # An exec also fails while its pod is still starting.
    successes["connect", "pods/exec"] = outcomes[_Outcome("connect", "pods/exec", "101")]
    for outcome, count in outcomes.items():
        verb, resource, _ = outcome
        verbs = {
            v for rule in rules if resource in rule.get("resources", ()) for v in rule["verbs"]
        }
        is_own = verb in verbs or (verb == "connect" and bool(verbs))
        if outcome.is_refusal and is_own and count > successes[verb, resource]:
            yield str(outcome)


def _claims_without_class(run: Run, seen: Sequence[Observation]) -> Iterator[str]:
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


def _outcomes(cluster: ClusterHandle) -> Counter[_Outcome]:
    counts: Counter[_Outcome] = Counter()
    # Formatting all metrics would cost as much as the rest of a short run.
    metrics = cluster.api.request("GET", "/metrics?name[]=apiserver_request_total")
    for labels, count in _REQUESTS.findall(metrics):
        label = dict(re.findall(r'(\w+)="([^"]*)"', labels))
        verb = _VERBS.get(label["verb"], label["verb"].lower())
        resource = f"{label['resource']}/{label.get('subresource', '')}".rstrip("/")
        counts[_Outcome(verb, resource, label["code"])] += int(float(count))
    return counts
