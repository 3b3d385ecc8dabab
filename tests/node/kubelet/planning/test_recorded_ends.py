from podling.node.kubelet.planning import container_states, pod_plan, recorded_ends
from tests.node.kubelet.builders import NOW, exited, pod, runtime, sandbox, view


def test_a_stored_result_survives_a_runtime_that_has_forgotten_it():
    end = {
        "exitCode": 0,
        "reason": "Completed",
        "containerID": "podling://app-0",
        "startedAt": "2026-01-01T00:00:00Z",
        "finishedAt": "2026-01-01T00:00:05Z",
    }
    status = {"name": "app", "containerID": "podling://app-0", "state": {"terminated": end}}
    done = pod(restartPolicy="Never", status={"phase": "Succeeded", "containerStatuses": [status]})
    forgotten = runtime(sandbox(ready=False), exited(code=255, reason="ContainerStatusUnknown"))
    seen = view(done, *forgotten.sandboxes, *recorded_ends.restored(done, forgotten).containers)
    lists = container_states.statuses(seen, pod_plan.plan(seen, NOW), "podling")
    assert lists["containerStatuses"][0]["state"] == {"terminated": end}
