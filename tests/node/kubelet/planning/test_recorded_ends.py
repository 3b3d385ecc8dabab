from dataclasses import replace

from podling.node.kubelet.planning import container_states, pod_plan, recorded_ends
from podling.node.kubelet.planning.runtime_status import ContainerState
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


def test_only_a_forgotten_container_gets_an_end_and_only_its_own():
    ends = [{"containerID": "r://a-0"}, {"containerID": "r://b-0"}, {}]
    known = pod(
        containerStatuses=[{"state": {"terminated": end | {"exitCode": 3}}} for end in ends]
    )
    lost, unrecorded = (
        replace(exited(name, reason="?"), state=ContainerState.UNKNOWN) for name in "ac"
    )
    restored = replace(lost, exit_code=3, reason="", started_at=0, finished_at=0)
    found = recorded_ends.restored(known, runtime(lost, exited("b"), unrecorded))
    assert found == runtime(restored, exited("b"), unrecorded)
