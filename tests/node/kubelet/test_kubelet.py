"""The whole kubelet: what it does to the runtime and says to the API in the life of a pod."""

from pathlib import Path

import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import (
    NODE,
    Node,
    condition,
    phase_is,
    state_of,
)


def config_map(name: str) -> Object:
    return {"metadata": {"name": name, "namespace": "default"}, "data": {"key": "value"}}


async def test_a_bound_pod_runs_and_is_reported(ready_node: Node) -> None:
    await ready_node.create(pod())
    running = await ready_node.until_ready()
    status = running["status"]
    assert ready_node.runtime.running("web") == ["app"]
    assert status["podIP"] == "127.9.64.2"
    assert status["podIPs"] == [{"ip": "127.9.64.2"}]
    assert status["hostIP"] == "127.0.0.1"
    assert status["startTime"]
    entry = status["containerStatuses"][0]
    assert entry["ready"]
    assert entry["started"]
    assert entry["restartCount"] == 0
    assert entry["containerID"].startswith("memory://")
    for kind in ("Initialized", "Ready", "ContainersReady", "PodScheduled"):
        assert condition(running, kind) == "True", kind
    for reason in ("Pulled", "Created", "Started"):
        await ready_node.until_event(reason)


@pytest.mark.release
async def test_a_container_is_ready_when_it_was_seen_to_live_for_a_moment(idle_node: Node) -> None:
    idle_node.changes = {"settle_time": 3600.0}
    await idle_node.ready()
    await idle_node.create(pod())
    running = await idle_node.until_running()
    entry = running["status"]["containerStatuses"][0]
    assert (entry["started"], entry["ready"]) == (True, False)
    assert condition(running, "Ready") == "False"
    await idle_node.stop_kubelet()
    idle_node.changes = {}
    await idle_node.ready()
    await idle_node.until_ready()


@pytest.mark.release
async def test_with_upstream_timings_a_pod_is_ready_as_soon_as_it_runs(idle_node: Node) -> None:
    idle_node.changes = {"settle_time": 0.3, "report_unsettled": False}
    await idle_node.ready()
    await idle_node.create(pod())
    assert condition(await idle_node.until_running(), "Ready") == "True"


async def test_a_container_that_ends_is_restarted_and_its_end_kept(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_running()
    ready_node.runtime.exit("web", "app", code=3)
    restarted = await ready_node.until_pod(
        lambda p: (
            p["status"]["containerStatuses"][0]["restartCount"] == 1 and "running" in state_of(p)
        ),
        "the restart",
    )
    last = restarted["status"]["containerStatuses"][0]["lastState"]["terminated"]
    assert last["exitCode"] == 3
    assert last["reason"] == "Error"


@pytest.mark.release
async def test_a_deleted_pod_is_stopped_gracefully_and_disappears(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default")
    await ready_node.until_gone()
    await ready_node.until(lambda: not ready_node.runtime.sandboxes, "the sandbox to be removed")
    assert ready_node.runtime.calls["StopContainer"] == 1
    await ready_node.until_event("Killing")


@pytest.mark.release
async def test_readiness_is_kept_while_a_pod_takes_its_time_to_end(ready_node: Node) -> None:
    ready_node.runtime.stubborn.add("app")
    await ready_node.create(pod(terminationGracePeriodSeconds=1))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default")
    await ready_node.until(lambda: ready_node.runtime.calls["StopContainer"], "SIGTERM")
    dying = await ready_node.pod()
    assert dying is not None
    assert dying["status"]["phase"] == "Running"
    await ready_node.until_gone()


@pytest.mark.release
async def test_a_forced_deletion_does_not_wait_for_a_long_grace_period(ready_node: Node) -> None:
    ready_node.runtime.stubborn.add("app")
    await ready_node.create(pod(terminationGracePeriodSeconds=3600))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default")
    await ready_node.until(lambda: ready_node.runtime.calls["StopContainer"], "SIGTERM")
    await ready_node.client.delete(kinds.POD, "web", "default", grace_period_seconds=1)
    await ready_node.until_gone()


@pytest.mark.release
async def test_init_containers_run_first(ready_node: Node) -> None:
    await ready_node.create(pod(initContainers=[container_spec("setup")]))
    await ready_node.until(lambda: ready_node.runtime.running("web") == ["setup"], "the init")
    waiting = await ready_node.until_pod(
        lambda p: p.get("status", {}).get("initContainerStatuses"), "the init status"
    )
    assert waiting["status"]["phase"] == "Pending"
    assert condition(waiting, "Initialized") == "False"
    ready_node.runtime.exit("web", "setup")
    running = await ready_node.until_running()
    assert condition(running, "Initialized") == "True"


@pytest.mark.release
async def test_a_missing_config_map_is_named_and_waited_for(ready_node: Node) -> None:
    spec = container_spec(envFrom=[{"configMapRef": {"name": "settings"}}])
    await ready_node.create(pod(container=spec))
    waiting = await ready_node.until_pod(
        lambda p: (
            bool(p.get("status", {}).get("containerStatuses"))
            and state_of(p).get("waiting", {}).get("reason") == "CreateContainerConfigError"
        ),
        "CreateContainerConfigError",
    )
    assert state_of(waiting)["waiting"]["message"] == 'configmap "settings" not found'
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "settings", "namespace": "default"},
        "data": {"COLOUR": "blue"},
    }
    await ready_node.client.create(kinds.CONFIG_MAP, config_map)
    await ready_node.until_running()
    made = ready_node.runtime.container("web", "app").config
    assert ("COLOUR", b"blue") in {(env.key, env.value) for env in made.envs}
    assert ("POD_IP", b"127.9.64.2") in {(env.key, env.value) for env in made.envs}


@pytest.mark.release
async def test_many_pods_at_once_all_run(ready_node: Node) -> None:
    for number in range(40):
        await ready_node.create(pod(name=f"p{number}"))
    for number in range(40):
        await ready_node.until_running(f"p{number}")


@pytest.mark.release
async def test_a_volume_shows_an_object_that_came_while_the_volume_was_made(
    ready_node: Node,
) -> None:
    """An optional ConfigMap is created right after another one of the same pod was deleted."""
    node = ready_node
    names = ("one", "other")
    spec = container_spec(volumeMounts=[{"name": name, "mountPath": f"/{name}"} for name in names])
    volumes = [{"name": name, "configMap": {"name": name, "optional": True}} for name in names]
    await node.client.create(kinds.CONFIG_MAP, config_map("one"))
    await node.create(pod(container=spec, volumes=volumes))
    await node.until_running()
    one, other, *_ = (Path(m.host_path) for m in node.runtime.container("web", "app").config.mounts)
    node.api.answer_delay = 0.02
    for _ in range(3):
        await node.until((one / "key").exists, "the first to be shown")
        await node.client.delete(kinds.CONFIG_MAP, "one", "default")
        await node.client.create(kinds.CONFIG_MAP, config_map("other"))
        await node.until((other / "key").exists, "the second to be shown")
        await node.client.delete(kinds.CONFIG_MAP, "other", "default")
        await node.client.create(kinds.CONFIG_MAP, config_map("one"))


@pytest.mark.release
async def test_a_pod_that_names_its_node_is_refused_what_another_one_has(ready_node: Node) -> None:
    node = ready_node
    spec = container_spec(ports=[{"containerPort": 80, "hostPort": 8080}])
    await node.create(pod(name="first", container=spec))
    await node.until_running("first")
    await node.create(pod(name="second", container=spec))
    refused = (await node.until_pod(phase_is("Failed"), "the refusal", "second"))["status"]
    text = "Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports"
    assert (refused["reason"], refused["message"]) == ("NodePorts", f"Pod was rejected: {text}")
    assert "containerStatuses" not in refused
    await node.until_event("NodePorts", "second")
    assert node.runtime.running("first") == ["app"]
    # Neither a new kubelet nor its deletion makes more of it.
    await node.stop_kubelet()
    await node.ready()
    await node.create(pod(name="third", container=spec))
    await node.until_pod(phase_is("Failed"), "the next refusal", "third")
    assert (await node.pod("second") or {})["status"] == refused
    await node.client.delete(kinds.POD, "second", "default")
    await node.until_gone("second")
    await node.client.delete(kinds.POD, "first", "default")
    await node.until_gone("first")
    await node.create(pod(name="fourth", container=spec))
    await node.until_running("fourth")


async def test_labels_that_the_kubelet_has_not_heard_of_yet_count(ready_node: Node) -> None:
    """A node may be labelled just before a pod that wants the label is given to it."""
    node = ready_node
    node.api.break_watches()
    await node.client.patch(kinds.NODE, NODE, {"metadata": {"labels": {"disk": "fast"}}})
    await node.create(pod(nodeSelector={"disk": "fast"}))
    await node.until_running()


@pytest.mark.release
async def test_a_sidecar_starts_first_and_ends_last(ready_node: Node) -> None:
    sidecar = container_spec("mesh", restartPolicy="Always")
    await ready_node.create(pod(initContainers=[sidecar], restartPolicy="Never"))
    running = await ready_node.until_running()
    assert ready_node.runtime.running("web") == ["app", "mesh"]
    assert running["status"]["initContainerStatuses"][0]["started"]
    ready_node.runtime.exit("web", "app", 0)
    await ready_node.until_pod(phase_is("Succeeded"), "the pod to succeed")
    await ready_node.until(lambda: not ready_node.runtime.running("web"), "the sidecar to end")


async def test_an_extended_resource_is_allocatable_while_it_is_advertised(ready_node: Node) -> None:
    for amount in ("4", None):
        patch = {"status": {"capacity": {"example.com/dongle": amount}}}
        await ready_node.client.patch(kinds.NODE, NODE, patch, subresource="status")

        async def followed(amount: str | None = amount) -> bool:
            status = (await ready_node.client.get(kinds.NODE, NODE))["status"]
            return bool(status["allocatable"].get("example.com/dongle") == amount)

        await ready_node.until(followed, "allocatable to follow capacity")
