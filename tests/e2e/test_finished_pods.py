"""A finished pod keeps its logs and status, and almost nothing else."""

import json
import os
from pathlib import Path

import pytest

from tests import abilities
from tests.e2e.shell import SMALL, Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci]

SCRIPT = """
echo run >> {ledger}
runs=$(wc -l < {ledger})
echo "output $runs"
mkdir -p "$TMPDIR/a/b" && head -c 1000000 /dev/zero > "$TMPDIR/a/b/large"
[ -e /dev/termination-log ] && printf "message $runs" > /dev/termination-log
[ $runs -gt 1 ]
"""


def manifest(ledger: Path) -> str:
    mount = {"name": "ledger", "mountPath": str(ledger.parent)}
    twice = {"name": "twice", "command": ["sh", "-c", SCRIPT.format(ledger=ledger)]}
    spec = {
        "restartPolicy": "OnFailure",
        "initContainers": [{"name": "first", "image": "busybox", "command": ["true"]}],
        "containers": [{**twice, "image": "busybox", "volumeMounts": [mount]}],
        "volumes": [{"name": "ledger", "hostPath": {"path": str(ledger.parent)}}],
    }
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec})


def kept(podling: Shell) -> dict[str, int]:
    """Return the sizes of the node's files for pods, apart from their logs."""
    node = podling.root / "data" / "node-1"
    tops = "runtime/sandboxes", "shim/processes", "kubelet/pods", "kubelet/secrets", "log/*"
    sizes = {}
    for top in (path for pattern in tops for path in node.glob(pattern)):
        for folder, directories, files in os.walk(top):
            for name in {*directories, *files} - {"0.log", "1.log"}:
                try:
                    sizes[f"{folder}/{name}"] = os.lstat(f"{folder}/{name}").st_blocks * 512
                except FileNotFoundError:
                    continue
    return sizes


def seen(podling: Shell) -> tuple[str, str, str]:
    return (
        podling("kubectl", "logs", "p", "-c", "twice"),
        podling("kubectl", "logs", "p", "-c", "twice", "--previous"),
        podling("kubectl", "get", "pod/p", "-o", "jsonpath={.status.containerStatuses[0].state}"),
    )


def test_a_finished_pod_is_small_and_stays_the_same_after_a_restart(podling: Shell, tmp_path: Path):
    (tmp_path / "shared").mkdir()
    ledger = tmp_path / "shared" / "ledger"
    (tmp_path / "pod.json").write_text(manifest(ledger))
    podling("up", *SMALL)
    podling("kubectl", "create", "--validate=false", "-f", str(tmp_path / "pod.json"))
    podling("kubectl", "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/p", "--timeout=90s")

    def is_small() -> bool:
        sizes = kept(podling)
        return len(sizes) <= 20 and sum(sizes.values()) <= 100_000

    eventually(is_small, 60, lambda: f"fewer files than {kept(podling)}")
    before = seen(podling)
    assert before[:2] == ("output 2\n", "output 1\n")
    if abilities.PRIVATE_MOUNTS:
        assert json.loads(before[2])["terminated"]["message"] == "message 2"

    podling("down")
    podling("up")
    podling("kubectl", "run", "later", "--image=busybox", "--restart=Never", "--command", "true")
    podling("kubectl", "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/later")
    assert (seen(podling), ledger.read_text()) == (before, "run\n" * 2)
