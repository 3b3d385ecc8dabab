"""`podling preview` counts each way in which a command ends or restarts a pod, even a later one."""

import json

import pytest

from tests.e2e.previewer import preview
from tests.e2e.simulated_objects import pod, template, workload

__all__ = ["preview"]

pytestmark = pytest.mark.e2e

BUSY = {
    "name": "app",
    "image": "example.invalid/app",
    "command": ["sleep", "9999"],
    "resources": {"requests": {"cpu": "1m", "memory": "1Mi"}},
    "resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}],
    "ports": [{"containerPort": 80, "hostPort": 80}],
}
POD = pod(
    containers=[BUSY], tolerations=[{"key": "a", "effect": "NoExecute", "tolerationSeconds": 600}]
)
JOB = workload("Job", template=template("OnFailure", containers=[BUSY]))
URGENT = {"spec": {"containers": [BUSY], "priorityClassName": "system-cluster-critical"}}


def patch(kind, **spec):
    return f"patch {kind} web -p '{json.dumps({'spec': spec})}'"


def resize(**requests):
    containers = [{"name": "app", "resources": {"requests": requests}}]
    return f"{patch('pod', containers=containers)} --subresource=resize"


CASES = {
    "node": (workload("Deployment"), "delete node --all", "replaced", "is deleted"),
    "deadline": (POD, patch("pod", activeDeadlineSeconds=1), "deleted", "activeDeadlineSeconds"),
    "job": (JOB, patch("job", activeDeadlineSeconds=900), "deleted", "activeDeadlineSeconds"),
    "suspend": (JOB, patch("job", suspend=True), "deleted", "spec.suspend"),
    "tolerated": (POD, "taint node --all a:NoExecute", "deleted", "only 600 s"),
    "taint": (POD, "taint node --all b:NoExecute", "deleted", ""),
    "resize": (POD, resize(memory="2Mi"), "restarted", "requests.memory"),
    "preemption": (POD, f"run b --image=b --overrides='{json.dumps(URGENT)}'", "deleted", ""),
    "owner": (workload("Deployment"), "delete deploy web --wait=false", "deleted", "is deleted"),
    "namespace": (POD, "delete namespace shop --wait=false", "deleted", "is deleted"),
    "failed": (
        POD,
        """patch pod web --subresource=status -p '{"status": {"phase": "Failed"}}'""",
        "deleted",
        "Failed",
    ),
}


@pytest.mark.ci_root(only=["node"])
@pytest.mark.parametrize(("obj", "command", "action", "cause"), CASES.values(), ids=CASES)
def test_it_interrupts(podling_api, preview, obj, command, action, cause):
    podling_api.kubectl("create", "namespace", "shop")
    podling_api.clock.wait_until_idle()
    podling_api.apply(obj | {"metadata": {"name": "web", "namespace": "shop"}})
    podling_api.clock.wait_until_idle()
    source = "--from-kubeconfig", podling_api.kubeconfig  # This copy has Kubernetes' long delays.

    done = preview(podling_api, *source, "-ojson", "sh", "-c", f"kubectl -n shop {command}")

    assert done.returncode == 1, done.stdout + done.stderr
    [change] = [each for each in json.loads(done.stdout)["pods"] if each["action"] != "added"]
    assert change["action"] == action
    assert cause in json.dumps(change)
