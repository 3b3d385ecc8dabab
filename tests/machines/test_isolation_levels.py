"""The same pods in a cluster of root's and in one of an ordinary user's."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.machines.lan import USER, Lan
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]

CLASSES = Path(__file__).parents[2] / "examples" / "runtime-classes.yaml"
READ_ONLY = {"readOnlyRootFilesystem": True}
RESTRICTED = {
    **READ_ONLY, "runAsNonRoot": True, "runAsUser": 1000, "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
}  # fmt: skip
WISHES = {
    "fsGroup": 5,
    "sysctls": [
        {"name": "kernel.shm_rmid_forced", "value": "1"},
        {"name": "net.ipv4.tcp_fin_timeout", "value": "7"},
    ],
}
PROCESS = {"runtimeClassName": "process"}

#: Name -> script, its securityContext, pod fields, and the outcome (for root, for a user).
PODS: dict[str, tuple[str, Any, Any, list[str]]] = {
    "non-root": ("id -u", {"runAsNonRoot": True}, {}, ["will run as root", str(USER)]),
    "read-only": ("touch /x && echo wrote", READ_ONLY, {}, ["Read-only file system"]),
    "restricted": ("id -u", RESTRICTED, {}, ["1000"]),
    "own-name": ("getent hosts $(hostname)", {}, {}, ["own-name"]),
    "message": ("echo why > /dev/termination-log", {}, {}, ["why\n"]),
    "copy": ("touch /mnt/written && echo [$(ls /mnt/.podling)]", {}, {}, ["[]"]),
    "shared": ("echo pid $$$$", {}, {"shareProcessNamespace": True}, ["pid 2"]),
    "users": ("cat /proc/1/uid_map", {}, {"hostUsers": False}, [" 65536", "hostUsers: false"]),
    "wishes": ("cd /proc/sys; echo is $(cat */shm_rmid* net/ipv4/tcp_fin*)", {"privileged": True},
               {"securityContext": WISHES}, ["is 1 7", "is 0"]),
    "unmasked": ("echo [$(grep -c /proc/sys /proc/mounts)]", {"procMount": "Unmasked"},
                 {"hostUsers": False}, ["[0]", "hostUsers: false"]),
    "process": ("hostname", {}, PROCESS, ["vm1"]),
    "process-read-only": ("true", READ_ONLY, PROCESS, ['"process": readOnlyRootFilesystem']),
}  # fmt: skip


def manifest(name: str) -> Any:
    script, context, fields, _ = PODS[name]
    container = {
        "name": "c", "image": "busybox", "command": ["sh", "-c", f"{script}; exit 3"],
        "securityContext": context, "terminationMessagePolicy": "FallbackToLogsOnError",
    }  # fmt: skip
    spec = {"restartPolicy": "Never", "containers": [container], **fields}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize("lan", [0, USER], indirect=True)
def test_promises_are_kept_or_refused_and_wishes_kept_or_named(lan: Lan) -> None:
    machine = lan[1]
    machine(f"podling up --replicas 1 --nodes 1 && podling kubectl apply -f {CLASSES}")
    machine.apply(*map(manifest, PODS))

    def listed(what: str) -> Any:
        return json.loads(machine(f"podling kubectl get {what} -o json"))["items"]

    def wrong() -> dict[str, str]:
        found = dict.fromkeys(PODS, "")
        for pod in listed("pods"):
            for status in pod["status"].get("containerStatuses", ()):
                found[pod["metadata"]["name"]] = status["state"].popitem()[1].get("message", "")
        index = -1 if lan.user else 0
        return {name: text for name, text in found.items() if PODS[name][3][index] not in text}

    eventually(lambda: not wrong(), 90, lambda: f"other outcomes than {wrong()}")
    assert not (machine.home / "written").exists()
    level = "sandboxed" if lan.user else "container"
    assert listed(f"nodes -l podling.io/isolation={level}")
    assert [
        each["message"] for each in listed("events --field-selector reason=FieldsNotApplied")
    ] == [
        'this node cannot apply at isolation level "sandboxed": '
        "fsGroup, sysctl kernel.shm_rmid_forced, sysctl net.ipv4.tcp_fin_timeout, privileged"
    ][: lan.user]
    machine("podling down --purge")
    assert not list(machine.home.glob(".podling*"))
