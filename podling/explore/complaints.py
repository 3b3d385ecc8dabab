"""The signs that an operator could not do its work: in a status, in Events, and in refusals."""

import re
from collections import Counter

from podling.explore.records import FAILURE
from podling.explore.run import Run
from podling.explore.states import Snapshot
from podling.kube import kinds
from podling.kube.objects.comparison import dotted
from podling.testing.handle import ClusterHandle

_REQUESTS = re.compile(r"^apiserver_request_total\{(.*)\} (\S+)$", re.MULTILINE)
_VERBS = {"POST": "create", "PUT": "update", "APPLY": "patch"}
"""The verbs of RBAC, where the metric has another."""
_REFUSALS = ("400", "403", "422")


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
    return set(_refusals(run.cluster) - _refusals(run.parent))


def of_run(run: Run) -> set[str]:
    return to_user(run) | refused(run)


def _refusals(cluster: ClusterHandle) -> Counter[str]:
    counts: Counter[str] = Counter()
    for labels, count in _REQUESTS.findall(cluster.api.request("GET", "/metrics")):
        label = dict(re.findall(r'(\w+)="([^"]*)"', labels))
        verb = _VERBS.get(label["verb"], label["verb"].lower())
        resource = f"{label['resource']}/{label.get('subresource', '')}".rstrip("/")
        if resource == "pods/exec" and label["code"].startswith("5"):
            counts["an `exec` in a pod got no answer (see --exec)"] += int(float(count))
        elif resource and label["code"] in _REFUSALS:
            text = f"`{verb} {resource}` was refused with status {label['code']}"
            counts[text] += int(float(count))
    return counts
