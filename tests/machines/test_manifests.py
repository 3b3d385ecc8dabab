"""Other people's manifests, all applied at once: each pod runs or says why not, and all is calm.

    MANIFESTS=FOLDER scripts/test --slow -s tests/machines/test_manifests.py

Each file or folder in FOLDER is one install, and its name is the namespace of objects that name
none. The cluster is an ordinary user's on a machine without a way out, because such manifests have
privileged pods that mount the node's files.
"""

import json
import os
import re
import shutil
import time
from collections import Counter
from pathlib import Path

import pytest

from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object
from tests.machines.lan import USER, Lan, Machine
from tests.waiting import eventually

FOLDER = os.environ.get("MANIFESTS", "")
WORKLOADS = "deployments,replicasets,replicationcontrollers,statefulsets,daemonsets,jobs"
OBSERVED = 60
"""Seconds for which the settled cluster is watched."""
WRITES_PER_POD = 20
"""In that time: a container that crashes costs some for each restart, a hot loop hundreds."""

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(not FOLDER, reason="$MANIFESTS names no folder"),
]


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_installs_apply_and_settle(lan: Lan) -> None:
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 2")
    processes = pids(machine)
    installs = sorted(shutil.copytree(FOLDER, machine.home / "manifests").iterdir())
    applied = {one: apply(machine, one) for one in installs}
    eventually(lambda: not unexplained(machine), 400, lambda: f"reasons of {unexplained(machine)}")

    pods, before, ticks = listed(machine, "pods"), revision(machine), used(machine, processes)
    time.sleep(OBSERVED)
    writes, ticks = revision(machine) - before, used(machine, processes) - ticks
    print(machine("podling kubectl get pods --all-namespaces"))
    print(f"{sum(map(len, applied.values()))} objects, {writes} writes in {OBSERVED} s")
    print(f"{ticks / os.sysconf('SC_CLK_TCK') / OBSERVED:.0%} of a core")
    print(machine("podling kubectl events --all-namespaces --types=Warning"))
    warnings = warned(machine)
    print(Counter(state(pod, warnings) for pod in pods))
    assert writes < WRITES_PER_POD * len(pods) + 2 * OBSERVED
    assert {*map(meta.uid, pods)} == {*map(meta.uid, listed(machine, "pods"))}

    for install, names in applied.items():
        found = existing(machine, install, names)
        # A controller may adopt a pod, and then have one too many.
        assert not [name for name in names - found if not name.startswith("pod/")]
    assert pids(machine) == processes
    assert "NodeNotReady" not in {event["reason"] for event in listed(machine, "events")}
    assert not machine.run("grep -A30 Traceback .podling/logs/*.log").stdout


def kubectl(machine: Machine, verb: str, install: Path) -> str:
    """What it prints, errors included. Unlike a context's, `--namespace` allows no other."""
    machine(f"podling kubectl config set-context --current --namespace {install.stem}")
    return machine.run(f"podling kubectl {verb} -o name -R -f manifests/{install.name}").stdout


def apply(machine: Machine, install: Path) -> set[str]:
    """Returns the names of what was accepted, and prints what was refused."""
    verb = "apply --server-side --force-conflicts"
    said = kubectl(machine, verb, install)
    missing = set(re.findall(r'namespaces "(.+?)" not found', said))
    for namespace in missing:
        machine.run(f"podling kubectl create namespace {namespace}")
    if missing or "no matches for kind" in said:  # Its definition may have come meanwhile.
        said = kubectl(machine, verb, install)
    assert not re.search(r"InternalError|Timeout|ServiceUnavailable", said), said
    names = set(re.findall(r"^[a-z0-9.]+/\S+$", said, re.MULTILINE))
    print(f"{install.name}:", *(one for one in said.splitlines() if one not in names), sep="\n  ")
    return names


def existing(machine: Machine, install: Path, names: set[str]) -> set[str]:
    """Returns names of objects that exist, among them all that remain of `names`."""
    said = kubectl(machine, "get --ignore-not-found", install)
    if names and "no matches for kind" in said:  # kubectl then prints none of the other objects.
        kinds = ",".join({name.partition("/")[0] for name in names})
        said = machine(f"podling kubectl get {kinds} --all-namespaces -o name")
    return set(said.splitlines())


def unexplained(machine: Machine) -> list[str]:
    """Pods that do not run and workloads that lack pods, where nothing says why."""
    warnings = warned(machine)
    found = [pod for pod in listed(machine, "pods") if not state(pod, warnings)]
    for one in listed(machine, WORKLOADS):
        status = one["status"]
        wanted = one["spec"].get("replicas", status.get("desiredNumberScheduled", 0))
        # The next pod of a StatefulSet waits for the one before it.
        has_pods = status.get("replicas") or status.get("currentNumberScheduled")
        says_why = conditions.of(one, "ReplicaFailure") or meta.uid(one) in warnings
        if not status or (wanted and not has_pods and not says_why):
            found.append(one)
    return [f"{one['kind']} {meta.key(one)}" for one in found]


def state(pod: Object, warnings: dict[str, str]) -> str:
    """Ready, or in a word why the pod is not; empty if it does not say."""
    status = pod["status"]
    if pod_state.is_ready(pod):
        return "Ready"
    if pod_state.is_finished(pod):
        return pod_state.phase(pod)
    if reason := (conditions.of(pod, "PodScheduled") or {}).get("reason"):
        return str(reason)
    starting = status.get("initContainerStatuses", [])
    for container in (*starting, *status.get("containerStatuses", ())):
        reason = container["state"].get("waiting", {}).get("reason")
        if reason not in (None, "ContainerCreating", "PodInitializing"):
            return str(reason)
    if any("running" in container["state"] for container in starting):
        return "Init"
    return warnings.get(meta.uid(pod), "")


def warned(machine: Machine) -> dict[str, str]:
    """By uid, the reason of a Warning that keeps the object from running."""
    return {
        event["involvedObject"].get("uid"): event["reason"]
        for event in listed(machine, "events")
        if event["reason"].startswith(("Failed", "Unhealthy", "BackOff"))
    }


def listed(machine: Machine, kinds: str) -> list[Object]:
    return list(json.loads(machine(f"podling kubectl get {kinds} -A -o json"))["items"])


def revision(machine: Machine) -> int:
    """Of the store: one more with each write."""
    leases = json.loads(machine("podling kubectl get --raw /apis/coordination.k8s.io/v1/leases"))
    return int(meta.resource_version(leases))


def pids(machine: Machine) -> list[str]:
    return re.findall(r'pid": (\d+)', machine("podling status -o json"))


def used(machine: Machine, processes: list[str]) -> int:
    """Their processor time, in clock ticks."""
    lines = machine(" && ".join(f"cat /proc/{pid}/stat" for pid in processes)).splitlines()
    return sum(int(ticks) for line in lines for ticks in line.rpartition(")")[2].split()[11:13])
