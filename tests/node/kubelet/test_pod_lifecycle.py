"""Restart rules, ephemeral containers, readiness gates, and the order in which a pod ends."""

from pathlib import Path

import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node, condition, phase_is, restarts_of, state_of

MOUNT = {"name": "v", "mountPath": "/v"}
SETTINGS = {"name": "v", "configMap": {"name": "settings"}}
NFS = {"server": "nfs.example.com", "path": "/"}


def rule(action: str, operator: str, *codes: int, policy: str = "Never") -> Object:
    rules = [{"action": action, "exitCodes": {"operator": operator, "values": list(codes)}}]
    return {"restartPolicy": policy, "restartPolicyRules": rules}


async def until_only(node: Node, *names: str) -> None:
    await node.until(lambda: node.runtime.running("web") == list(names), f"{names} to run")


@pytest.mark.parametrize(
    ("of_pod", "own", "code", "phase"),
    [
        ("Never", rule("Restart", "In", 42), 42, "Running"),
        ("Never", rule("Restart", "In", 42), 1, "Failed"),
        ("Never", rule("Restart", "NotIn", 42), 0, "Running"),
        ("Never", {"restartPolicy": "OnFailure"}, 1, "Running"),
        ("Always", {"restartPolicy": "Never"}, 0, "Succeeded"),
    ],
)
async def test_rules_and_policy_of_a_container_come_before_the_pod_s(
    ready_node: Node, of_pod: str, own: Object, code: int, phase: str
) -> None:
    await ready_node.create(pod(container=own, restartPolicy=of_pod))
    await ready_node.until_running()
    ready_node.runtime.exit("web", "app", code)
    found = await ready_node.until_pod(
        lambda p: restarts_of(p) == 1 or not phase_is("Running")(p), "a restart or the end"
    )
    assert found["status"]["phase"] == phase


@pytest.mark.release
async def test_a_rule_restarts_all_containers_in_the_same_sandbox(ready_node: Node) -> None:
    watcher = container_spec("watch", **rule("RestartAllContainers", "NotIn", 0, policy="Always"))
    init = [container_spec("setup"), watcher]
    await ready_node.create(pod(initContainers=init, restartPolicy="Never"))
    for name, code in (("watch", 88), ("watch", 88), ("app", 0)):
        await until_only(ready_node, "setup")
        ready_node.runtime.exit("web", "setup")
        await until_only(ready_node, "app", "watch")
        ready_node.runtime.exit("web", name, code)
    done = await ready_node.until_pod(phase_is("Succeeded"), "the end")
    await until_only(ready_node)
    assert restarts_of(done) == 2
    assert condition(done, "AllContainersRestarting") == "False"
    assert ready_node.runtime.calls["RunPodSandbox"] == 1


@pytest.mark.release
async def test_an_ephemeral_container_joins_its_target_and_runs_once(ready_node: Node) -> None:
    await ready_node.create(pod())
    await ready_node.until_ready()
    patch = {"spec": {"ephemeralContainers": [container_spec("debug", targetContainerName="app")]}}
    await ready_node.client.patch(
        kinds.POD, "web", patch, "default", subresource="ephemeralcontainers"
    )
    await until_only(ready_node, "app", "debug")
    app, debug = (ready_node.runtime.container("web", name) for name in ("app", "debug"))
    options = debug.config.linux.security_context.namespace_options
    assert (options.pid, options.target_id) == (cri.TARGET, app.id)
    ready_node.runtime.exit("web", "debug", 1)
    ready_node.runtime.exit("web", "app", 1)
    await ready_node.until_pod(lambda p: restarts_of(p) == 1, "a restart")
    (status,) = (await ready_node.until_ready())["status"]["ephemeralContainerStatuses"]
    assert (status["state"]["terminated"]["exitCode"], status["restartCount"]) == (1, 0)


@pytest.mark.release
async def test_sidecars_run_their_hooks_at_once_and_end_in_reverse_order(ready_node: Node) -> None:
    runtime, hook = ready_node.runtime, {"preStop": {"exec": {"command": ["drain"]}}}
    runtime.stubborn |= {"app", "b"}
    sidecars = [container_spec(name, restartPolicy="Always", lifecycle=hook) for name in "ab"]
    await ready_node.create(pod(initContainers=sidecars, terminationGracePeriodSeconds=600))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default")
    await ready_node.until(lambda: runtime.calls["ExecSync"] == 2, "both hooks")
    runtime.exit("web", "app")
    await ready_node.until(lambda: runtime.calls["StopContainer"] == 2, "SIGTERM for b")
    assert runtime.running("web") == ["a", "b"]
    runtime.exit("web", "b")
    await ready_node.until_gone()


@pytest.mark.release
async def test_a_pod_deleted_by_force_is_killed_after_a_short_grace(ready_node: Node) -> None:
    ready_node.runtime.stubborn.add("app")
    await ready_node.create(pod(terminationGracePeriodSeconds=600))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default", grace_period_seconds=0)
    await until_only(ready_node)


@pytest.mark.ci
async def test_a_readiness_gate_is_opened_by_another_client(ready_node: Node) -> None:
    await ready_node.create(pod(readinessGates=[{"conditionType": "a.io/balanced"}]))
    gated = await ready_node.until_pod(lambda p: condition(p, "ContainersReady") == "True", "it")
    assert condition(gated, "Ready") == "False"
    opened = [*gated["status"]["conditions"], {"type": "a.io/balanced", "status": "True"}]
    patch = {"status": {"conditions": opened}}
    await ready_node.client.patch(kinds.POD, "web", patch, "default", subresource="status")
    await ready_node.until_ready()


@pytest.mark.ci
async def test_a_container_restarts_though_its_config_map_is_gone(ready_node: Node) -> None:
    settings = {"metadata": {"name": "settings", "namespace": "default"}}
    await ready_node.client.create(kinds.CONFIG_MAP, settings)
    await ready_node.create(pod(volumeMounts=[MOUNT], volumes=[SETTINGS]))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.CONFIG_MAP, "settings", "default")
    await ready_node.until_event("FailedMount")
    ready_node.runtime.exit("web", "app", 1)
    await ready_node.until_pod(lambda p: restarts_of(p) == 1, "a restart")


async def set_image(node: Node, image: str) -> None:
    patch = {"spec": {"containers": [container_spec(image=image)]}}
    await node.client.patch(kinds.POD, "web", patch, "default")


def runs(found: Object, restarts: int) -> bool:
    return (
        phase_is("Running")(found)
        and restarts_of(found) == restarts
        and "running" in state_of(found)
    )


@pytest.mark.ci
@pytest.mark.parametrize(("policy", "phase"), [("OnFailure", "Running"), ("Never", "Succeeded")])
async def test_a_failed_liveness_probe_is_a_failure_whatever_the_exit_code(
    ready_node: Node, policy: str, phase: str
) -> None:
    ready_node.runtime.stubborn.add("app")
    probe = {"tcpSocket": {"port": 1}, "failureThreshold": 1, "periodSeconds": 1}
    await ready_node.create(pod(livenessProbe=probe, restartPolicy=policy))
    await ready_node.until_event("Killing")
    ready_node.runtime.exit("web", "app", 0)
    found = await ready_node.until_pod(
        lambda p: restarts_of(p) == 1 or phase_is("Succeeded")(p), "a restart or the end"
    )
    assert found["status"]["phase"] == phase


@pytest.mark.release
async def test_a_sleep_hook_ends_with_its_container(ready_node: Node) -> None:
    spec = container_spec(lifecycle={"preStop": {"sleep": {"seconds": 500}}})
    await ready_node.create(pod(container=spec, terminationGracePeriodSeconds=600))
    await ready_node.until_running()
    await ready_node.client.delete(kinds.POD, "web", "default")
    await ready_node.until_event("Killing")
    ready_node.runtime.exit("web", "app")
    await ready_node.until_gone()


@pytest.mark.ci
async def test_a_variable_comes_from_the_file_of_an_init_container(ready_node: Node) -> None:
    source = {"fileKeyRef": {"volumeName": "v", "path": "env", "key": "B"}}
    spec = container_spec(env=[{"name": "GOT", "valueFrom": source}])
    setup = container_spec("setup", volumeMounts=[{"name": "v", "mountPath": "/v"}])
    await ready_node.create(
        pod(container=spec, initContainers=[setup], volumes=[{"name": "v", "emptyDir": {}}])
    )
    await until_only(ready_node, "setup")
    volume = ready_node.runtime.container("web", "setup").config.mounts[0].host_path
    (Path(volume) / "env").write_text("# B='no'\nA='x\nB=no'\nB='two\nlines' # comment\n")
    ready_node.runtime.exit("web", "setup")
    await until_only(ready_node, "app")
    assert ready_node.runtime.container("web", "app").config.envs[0].value == b"two\nlines"


@pytest.mark.ci
async def test_a_pod_is_pending_during_its_post_start_hook(ready_node: Node) -> None:
    spec = container_spec(lifecycle={"postStart": {"sleep": {"seconds": 500}}})
    await ready_node.create(pod(container=spec, terminationGracePeriodSeconds=500))
    await ready_node.until_event("Started")
    patch = {"spec": {"activeDeadlineSeconds": 999}}
    await ready_node.client.patch(kinds.POD, "web", patch, "default")
    found = await ready_node.until_pod(
        lambda p: p["status"].get("observedGeneration") == 2, "a newer status"
    )
    assert found["status"]["phase"] == "Pending"
    assert state_of(found) == {"waiting": {"reason": "ContainerCreating"}}


@pytest.mark.ci
async def test_a_missing_pull_secret_is_reported_although_the_image_is_there(
    ready_node: Node,
) -> None:
    await ready_node.create(pod(imagePullSecrets=[{"name": "absent"}]))
    await ready_node.until_event("FailedToRetrieveImagePullSecret")
    await ready_node.until_running()
