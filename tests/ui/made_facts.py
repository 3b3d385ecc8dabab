"""Makes the objects from which the headline is decided."""

from podling.diagnosis.facts import LISTED, Facts
from tests.podling.diagnosis.cluster_picture import NOW, ago, made

RUNS = {"state": {"running": {"startedAt": ago(5)}}}
CRASHES = {"state": {"terminated": {"exitCode": 1}}}
ROLLED_OUT = {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}


def node(name, ready="True", **fields):
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    return made("Node", name, namespace="", status=status, **fields)


def owner(kind="StatefulSet", replicas=1, **status):
    status |= {"desiredNumberScheduled": replicas}
    return made(kind, "web", spec={"replicas": replicas}, status=status)


def pod(parent, container=RUNS, *, ready=False, since=6, on="a", phase="Running"):
    condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": ago(since)}
    statuses = [{"name": "c", "ready": ready, **container}]
    status = {"phase": phase, "conditions": [condition], "containerStatuses": statuses}
    return made("Pod", f"web-{on}", owner=parent, spec={"nodeName": on}, status=status)


def facts(*objects):
    return Facts({kind: [e for e in objects if e["kind"] == kind.kind] for kind in LISTED}, NOW)
