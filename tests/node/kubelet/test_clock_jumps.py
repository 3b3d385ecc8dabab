"""A kubelet whose wall clock is set back, or whose machine sleeps."""

from pathlib import Path

import pytest

from podling.kube import kinds
from podling.node.kubelet.planning.restart_policy import DelayRange
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node, phase_is, restarts_of

HOUR = 3600


async def until_restarted(node: Node, times: int) -> None:
    await node.until_pod(lambda p: restarts_of(p) == times, f"restart {times}")
    await node.until(lambda: "app" in node.runtime.running("web"), "the container to run")


async def test_a_container_that_ends_after_a_step_back_is_restarted(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_ready()
    ready_node.clock.offset -= HOUR
    ready_node.runtime.exit("web", "app", 1)
    await until_restarted(ready_node, 1)


@pytest.mark.release
async def test_a_step_back_does_not_prolong_a_crash_loop_delay(idle_node: Node) -> None:
    node = idle_node
    node.changes = {"crash_loop": DelayRange(initial=0.5, cap=60)}
    await node.ready()
    await node.create(pod())
    await node.until_running()
    node.runtime.exit("web", "app", 1)
    await until_restarted(node, 1)
    node.runtime.exit("web", "app", 1)
    node.clock.offset -= 2 * HOUR
    await until_restarted(node, 2)


@pytest.mark.release
async def test_containers_that_were_all_restarted_after_a_step_back_stay(ready_node: Node) -> None:
    rules = [{"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [88]}}]
    await ready_node.create(pod(container={"restartPolicy": "Never", "restartPolicyRules": rules}))
    await ready_node.until_ready()
    ready_node.runtime.exit("web", "app", 88)
    ready_node.clock.offset -= HOUR
    await ready_node.until_pod(
        lambda p: restarts_of(p) == 1 and p["status"]["containerStatuses"][0]["ready"], "readiness"
    )
    assert not ready_node.runtime.calls["StopContainer"]


@pytest.mark.release
async def test_a_deadline_that_passed_during_sleep_is_noticed_on_waking(ready_node: Node) -> None:
    await ready_node.create(pod(activeDeadlineSeconds=HOUR))
    await ready_node.until_ready()
    ready_node.clock.offset += 2 * HOUR
    await ready_node.until_pod(phase_is("Failed"), "the deadline")


@pytest.mark.release
@pytest.mark.parametrize("jump", [4 * HOUR, -2 * HOUR])
async def test_a_token_that_a_jump_made_invalid_is_renewed(idle_node: Node, jump: int) -> None:
    node = idle_node
    node.runtime.capabilities = '{"mount_namespace": "root"}'
    await node.ready()
    await node.client.create(kinds.SERVICE_ACCOUNT, {"metadata": {"name": "robot"}}, "default")
    sources = [{"serviceAccountToken": {"path": "token", "expirationSeconds": HOUR}}]
    spec = container_spec(volumeMounts=[{"name": "v", "mountPath": "/v"}])
    volumes = [{"name": "v", "projected": {"sources": sources}}]
    await node.create(pod(container=spec, volumes=volumes, serviceAccountName="robot"))
    await node.until_ready()
    file = Path(node.runtime.container("web", "app").config.mounts[0].host_path) / "token"
    first = file.read_text()
    node.clock.offset += jump
    await node.until(lambda: file.read_text() != first, "another token")
    review = await node.client.create(kinds.TOKEN_REVIEW, {"spec": {"token": file.read_text()}})
    assert review["status"]["authenticated"]
