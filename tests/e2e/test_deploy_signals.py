"""What `podling deploy` runs ends on SIGTERM as it would in a shell."""

import json
import signal
from functools import partial

import pytest
import yaml

from tests.e2e.shell import EXAMPLES, SMALL
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci, pytest.mark.also_as_root]

LEVELS = ["process", "sandboxed", "container"]
# Like Node.js, it ends by a signal that its handler raises. Another signal shows that this ran.
APP = """
import signal
signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGUSR1))
print("ready", flush=True)
while True:
    signal.pause()
"""


def test_sigterm_reaches_a_procfile_s_program_at_every_isolation_level(podling, tmp_path):
    shop = tmp_path / "shop"
    shop.mkdir()
    (shop / "app.py").write_text(APP)
    (shop / "Procfile").write_text("worker: true && python3 app.py\n")
    kubectl = partial(podling, "kubectl")
    podling("up", *SMALL)
    kubectl("apply", "-f", str(EXAMPLES / "runtime-classes.yaml"))
    best = kubectl("get", "nodes", "-o", r"jsonpath={..labels.podling\.io/isolation}")
    levels = LEVELS[: LEVELS.index(best) + 1]
    printed = podling("deploy", str(shop), "--dry-run")
    *_, deployment = yaml.safe_load_all(printed.partition("packing ")[0])

    for level in levels:
        pod = {"apiVersion": "v1", "kind": "Pod", **deployment["spec"]["template"]}
        pod["metadata"] = {"name": level, "finalizers": ["example.com/keep"]}
        pod["spec"] |= {"runtimeClassName": level, "topologySpreadConstraints": []}
        (tmp_path / f"{level}.json").write_text(json.dumps(pod))
    kubectl("create", "-f", str(tmp_path))
    kubectl("wait", "pods", "--all", "--for=condition=Ready", "--timeout=90s")
    for level in levels:
        logs = partial(kubectl, "logs", level)
        eventually(lambda logs=logs: "ready" in logs(), 60, logs)
    kubectl("delete", "pods", "--all", "--wait=false")

    codes = partial(kubectl, "get", "pods", "-o", "jsonpath={..state.terminated.exitCode}")
    eventually(lambda: len(codes().split()) == len(levels), 90, codes)
    assert codes().split() == [str(128 + signal.SIGUSR1)] * len(levels)
