"""What becomes of pods when the kubelet or the runtime was away."""

import pytest

from podling.kube import kinds
from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import (
    Node,
    phase_is,
    state_of,
)


@pytest.mark.ci
async def test_a_restarted_kubelet_adopts_its_pods_and_sees_their_later_exits(
    ready_node: Node,
) -> None:
    await ready_node.create(pod())
    before = await ready_node.until_ready()
    await ready_node.stop_kubelet()
    calls = dict(ready_node.runtime.calls)
    await ready_node.ready()
    assert ready_node.runtime.running("web") == ["app"]
    assert ready_node.runtime.calls["StartContainer"] == calls["StartContainer"]
    after = await ready_node.pod()
    assert after is not None
    assert after["status"] == before["status"]
    ready_node.runtime.exit("web", "app", code=4)
    await ready_node.until_pod(lambda p: "'exitCode': 4" in str(p["status"]), "the exit")


@pytest.mark.release
async def test_an_exit_while_the_kubelet_was_away_is_seen_when_it_is_back(
    ready_node: Node,
) -> None:
    await ready_node.create(pod(restartPolicy="Never"))
    await ready_node.until_running()
    await ready_node.stop_kubelet()
    ready_node.runtime.exit("web", "app", code=5)
    await ready_node.ready()
    failed = await ready_node.until_pod(phase_is("Failed"), "the pod to have failed")
    assert state_of(failed)["terminated"]["exitCode"] == 5


@pytest.mark.release
async def test_a_pod_deleted_while_the_kubelet_was_away_is_ended(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_running()
    await ready_node.stop_kubelet()
    await ready_node.client.delete(kinds.POD, "web", "default", grace_period_seconds=0)
    await ready_node.ready()
    await ready_node.until(lambda: not ready_node.runtime.sandboxes, "the sandbox to be removed")


@pytest.mark.release
async def test_a_runtime_that_was_away_is_listed_again(ready_node: Node) -> None:
    await ready_node.create(pod(restartPolicy="Never"))
    await ready_node.until_running()
    await ready_node.runtime.stop()
    ready_node.runtime.exit("web", "app", code=0)
    await ready_node.runtime.start(str(ready_node.directory / "cri.sock"))
    await ready_node.until_pod(phase_is("Succeeded"), "the end to be seen")


@pytest.mark.release
async def test_a_pod_whose_runtime_lost_everything_starts_again(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_running()
    await ready_node.stop_kubelet()
    ready_node.runtime.sandboxes.clear()
    await ready_node.ready()
    again = await ready_node.until_pod(
        lambda p: (
            p["status"]["containerStatuses"][0]["restartCount"] == 1 and "running" in state_of(p)
        ),
        "the pod to run again",
    )
    last = again["status"]["containerStatuses"][0]["lastState"]["terminated"]
    assert (last["exitCode"], last["reason"]) == (137, "ContainerStatusUnknown")
