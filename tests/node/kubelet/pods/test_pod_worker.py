"""Whole histories of pods: their CRI calls, Events, statuses and files, also when calls fail."""

import asyncio
from dataclasses import replace
from pathlib import Path

import grpc
import pytest

from podling.kube import kinds
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.planning.pod_view import Halt
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import UNAVAILABLE, now, on_virtual_node

APP = "spec.containers{app}"
EMPTY_DIR = {
    "volumes": [{"name": "v", "emptyDir": {}}],
    "volumeMounts": [{"name": "v", "mountPath": "/v"}],
}


def at(second: int) -> str:
    return f"2026-01-01T00:00:{second:02}Z"


def app(status):
    return status["containerStatuses"][0]


@on_virtual_node
async def test_the_life_of_a_job(node) -> None:
    await node.run(pod(restartPolicy="Never", **EMPTY_DIR), 0.4)
    node.runtime.say("web", "app", "hello")
    link = node.directory / "logs/containers/web_default_app-container-2.log"
    assert str(link.readlink()) == f"../pods/default_web_{node.uid}/app/0.log"
    volume, message, hosts = (
        Path(m.host_path) for m in node.runtime.container("web", "app").config.mounts
    )
    assert hosts.read_text().endswith("10.1.0.2\tweb\n")
    assert [each.stat().st_mode & 0o7777 for each in (volume, hosts)] == [0o777, 0o644]
    message.write_text("lost" + "x" * 4096)
    await asyncio.sleep(7)
    node.runtime.exit("web", "app", 3)
    status = await node.status(0.05)

    assert {
        c["type"]: (c["status"], c["lastTransitionTime"], c.get("reason"), c["observedGeneration"])
        for c in status.pop("conditions")
    } == {
        "PodScheduled": ("True", at(0), None, 1),
        "Initialized": ("True", at(0), None, 1),
        "PodReadyToStartContainers": ("False", at(7), None, 1),
        "Ready": ("False", at(7), "PodFailed", 1),
        "ContainersReady": ("False", at(7), "PodFailed", 1),
    }
    named = {"containerID": "memory://container-2"}
    end = {"exitCode": 3, "reason": "Error", "startedAt": at(0), "finishedAt": at(7)}
    assert status.pop("containerStatuses") == [
        {
            **named,
            "name": "app",
            "image": "app:1",
            "imageID": "app:1",
            "ready": False,
            "started": False,
            "restartCount": 0,
            "resources": {},
            "lastState": {},
            "volumeMounts": EMPTY_DIR["volumeMounts"],
            "state": {"terminated": end | named | {"message": "x" * 4096}},
        }
    ]
    assert status == {
        "phase": "Failed",
        "startTime": at(0),
        "observedGeneration": 1,
        "qosClass": "BestEffort",
        "hostIP": "10.1.0.1",
        "hostIPs": [{"ip": "10.1.0.1"}],
        "podIP": "10.1.0.2",
        "podIPs": [{"ip": "10.1.0.2"}],
    }
    assert await node.events() == [
        f'Normal Pulled {APP}: Container image "app:1" already present on machine',
        f"Normal Created {APP}: Created container: app",
        f"Normal Started {APP}: Started container app",
    ]
    assert (volume.exists(), message.exists(), link.exists()) == (False, True, True)
    await node.delete()
    assert not await node.leftovers()


@pytest.mark.parametrize(
    ("method", "reason", "message", "times", "warning"),
    [
        (
            "RunPodSandbox",
            "ContainerCreating",
            "Failed to create pod sandbox: broken",
            [0, 1, 3, 7, 15, 25],
            "FailedCreatePodSandBox: Failed to create pod sandbox: broken",
        ),
        (
            "CreateContainer",
            "CreateContainerError",
            "broken",
            [0, 1, 3, 7, 15, 25],
            f"Failed {APP}: Error: broken",
        ),
        (
            "StartContainer",
            "RunContainerError",
            "broken",
            [0, 1, 3, 7, 15, 25],
            f"Failed {APP}: Error: broken",
        ),
        (
            "PullImage",
            "ImagePullBackOff",
            'Back-off pulling image "app:1": ErrImagePull: broken',
            [0, 10, 30],
            f"Failed {APP}: Error: ImagePullBackOff",
        ),
    ],
)
@on_virtual_node
async def test_a_failing_step_of_a_start_is_shown_and_backs_off(
    node, method, reason, message, times, warning
) -> None:
    node.wire.answers[method] = UNAVAILABLE
    status = await node.run(pod(imagePullPolicy="Always"), 20)
    assert app(status)["state"] == {"waiting": {"reason": reason, "message": message}}
    assert (await node.events(kind="Warning"))[-1] == f"Warning {warning}"
    node.wire.answers.clear()
    status = await node.status(20)
    assert (app(status)["ready"], app(status)["restartCount"]) == (True, 0)
    assert node.wire.times(method) == times


@pytest.mark.ci
@pytest.mark.parametrize(
    "method",
    [
        "PodSandboxStatus",
        "StopContainer",
        "StopPodSandbox",
        "RemovePodSandbox",
        "RemoveContainer",
        "GetContainerEvents",
    ],
)
@on_virtual_node
async def test_a_pod_gets_through_its_life_while_a_call_fails_at_each_step(node, method) -> None:
    await node.start()
    node.wire.answers[method] = lambda _: UNAVAILABLE if now() % 50 < 3 else None
    await node.run(pod(**EMPTY_DIR), 50)
    for count in (1, 2):
        node.runtime.say("web", "app", "hello")
        node.runtime.lose_sandbox("web")
        status = app(await node.status(50))
        assert (status["ready"], status["restartCount"]) == (True, count)
    assert [len(each.containers) for each in node.runtime.sandboxes.values()] == [1, 1]
    assert [each.name for each in node.directory.glob("logs/pods/*/app/*")] == ["1.log"]
    assert await node.events("SandboxChanged") == [
        "Normal SandboxChanged: Pod sandbox changed, it will be killed and re-created."
    ]
    await node.delete(10)
    assert not await node.leftovers()
    assert len({r.pod_sandbox_id for r in node.wire.requests("StopPodSandbox")}) == 3


@pytest.mark.parametrize("code", [grpc.StatusCode.UNIMPLEMENTED, UNAVAILABLE])
@on_virtual_node
async def test_a_runtime_without_events_is_asked_instead(node, code) -> None:
    def containers(_):
        pairs = [(s, c) for s in node.runtime.sandboxes.values() for c in s.containers.values()]
        found = [{"id": c.id, "pod_sandbox_id": s.id, "state": c.status.state} for s, c in pairs]
        return UNAVAILABLE if now() < 2 else cri.ListContainersResponse(containers=found)

    node.wire.answers = {"GetContainerEvents": code, "ListContainers": containers}
    failures = iter([UNAVAILABLE])
    node.wire.answers["ListPodSandbox"] = lambda _: next(failures, None)
    assert (await node.run(pod(), 0.01))["phase"] == "Running"
    await asyncio.sleep(5)
    node.runtime.exit("web", "app")
    assert app(await node.status(10))["restartCount"] == 1
    assert code == UNAVAILABLE or max(node.wire.times("PodSandboxStatus")) < 10
    await node.delete(0.01)
    assert not await node.leftovers()


@on_virtual_node
async def test_a_lost_event_is_made_up_for_by_the_next_list(node) -> None:
    await node.start(relist_interval=20)
    await node.run(pod())
    node.runtime.exit("web", "app", notify=False)
    await asyncio.sleep(20)
    assert node.wire.times("StartContainer") == [0, 20]


@pytest.mark.ci
@on_virtual_node
async def test_a_crash_loop_doubles_its_delay_until_a_long_run_or_a_new_image(node) -> None:
    await node.start(runtime_check_interval=3600)
    await node.run(pod(), 2)
    for delay in (0, 10, 20, 40, 80, 160, 300, 0, 10):
        await asyncio.sleep(601 if now() > 600 and not delay else 0)
        node.runtime.exit("web", "app", 1)
        ended, state = now(), app(await node.status(1))["state"]
        if text := {10: "10s", 80: "1m20s", 300: "5m0s"}.get(delay):
            assert (
                state["waiting"]["message"]
                == f"back-off {text} restarting failed container=app pod=web_default({node.uid})"
            )
        await asyncio.sleep(delay)
        assert node.wire.times("StartContainer")[-1] == round(ended + delay)
    text = f"Back-off restarting failed container app in pod web_default({node.uid})"
    assert await node.events("BackOff") == [f"Warning BackOff {APP}: {text}"]
    assert [
        e["count"] for e in (await node.client.list(kinds.EVENT)).items if e["reason"] == "BackOff"
    ] == [7]
    await set_image(node, "app:2")
    assert "running" in app(await node.status(1))["state"]


async def set_image(node, image: str) -> None:
    found = await node.client.get(kinds.POD, "web", "default")
    found["spec"]["containers"][0]["image"] = image
    await node.client.update(kinds.POD, found)


@on_virtual_node
async def test_with_upstream_s_timings_a_new_image_appears_in_one_step(node) -> None:
    await node.start(report_unsettled=False)
    before = await node.run(pod(restartPolicy="Never"))
    node.wire.delays["CreateContainer"] = 0.5
    await set_image(node, "app:2")
    assert app(await node.status(1.4)) == app(before)
    after = app(await node.status(1))
    assert (after["image"], after["ready"], after["restartCount"]) == ("app:2", True, 1)
    node.runtime.absent_images.add("app:3")
    await set_image(node, "app:3")
    after = app(await node.status(2))
    assert (after["image"], after["state"]["waiting"]["reason"]) == ("app:2", "ErrImagePull")
    await set_image(node, "app:4")
    assert app(await node.status(2))["ready"]


@pytest.mark.parametrize(
    ("moment", "is_deleted"), [(0.5, True), (1.5, False), (2.5, True), (4.5, False)]
)
@on_virtual_node
async def test_a_start_may_be_interrupted_at_any_moment(node, moment, is_deleted) -> None:
    node.wire.delays = dict.fromkeys(("RunPodSandbox", "CreateContainer", "StartContainer"), 1)
    await node.run(
        pod(initContainers=[container_spec("side", restartPolicy="Always")], **EMPTY_DIR), moment
    )
    await node.stop()
    if is_deleted:
        await node.delete(0, grace_period_seconds=0)
    await node.start()
    if not is_deleted:
        assert app(await node.status(10))["ready"]
        assert [node.runtime.calls[each] for each in ("RunPodSandbox", "StartContainer")] == [1, 2]
        await node.delete()
    await asyncio.sleep(1)
    assert not await node.leftovers()


@on_virtual_node
async def test_a_deletion_does_not_wait_for_a_pull(node) -> None:
    node.wire.delays["PullImage"] = 999
    await node.run(pod(imagePullPolicy="Always"))
    await node.delete(0.1)
    assert not await node.leftovers()


@on_virtual_node
async def test_a_restarted_kubelet_keeps_verdicts_and_reservations(node) -> None:
    probes = {f"{kind}Probe": {"exec": {"command": [kind]}} for kind in ("startup", "readiness")}
    before = await node.run(pod(**probes, requests={"cpu": "3"}))
    await node.stop()
    node.runtime.execute = lambda *_: (1, "no")
    await node.start()
    assert await node.status(15) == before
    assert await node.events("Unhealthy") == [
        f"Warning Unhealthy {APP}: Readiness probe failed: no"
    ]
    text = "Node didn't have enough resource: cpu, requested: 2000, used: 3000, capacity: 4000"
    refused = await node.run(pod(name="late", requests={"cpu": "2"}))
    assert refused == {
        "phase": "Failed",
        "reason": "OutOfcpu",
        "message": f"Pod was rejected: {text}",
        "startTime": at(20),
        "observedGeneration": 1,
        "qosClass": "Burstable",
    }
    assert await node.events("OutOfcpu") == [f"Warning OutOfcpu: {text}"]
    await node.stop()
    await node.start()
    node.runtime.stubborn.add("app")
    await node.delete(0.1, grace_period_seconds=0)
    assert (await node.run(pod(name="next", requests={"cpu": "4"})))["phase"] == "Running"
    assert await node.status(name="late") == refused


@on_virtual_node
async def test_a_probe_that_cannot_be_made_is_reported_and_kills_nothing(node) -> None:
    node.wire.answers["ExecSync"] = UNAVAILABLE
    await node.run(pod(livenessProbe={"exec": {"command": ["a"]}, "failureThreshold": 1}), 25)
    assert await node.events("Unhealthy", "Killing") == [
        f"Warning Unhealthy {APP}: Liveness probe errored: broken"
    ]
    node.wire.answers["ExecSync"] = grpc.StatusCode.DEADLINE_EXCEEDED
    await asyncio.sleep(10)
    assert (node.wire.times("ExecSync"), node.wire.times("StopContainer")) == ([10, 20, 30], [30])


@on_virtual_node
async def test_failed_hooks_are_reported(node) -> None:
    node.runtime.execute = lambda _, command: (2, "".join(command[1:]))
    hooks = {
        "postStart": {"exec": {"command": ["say", "no"]}},
        "preStop": {"exec": {"command": ["a"]}},
    }
    status = await node.run(pod(lifecycle=hooks), 0.5)
    assert app(status)["state"] == {"waiting": {"reason": "PostStartHookError", "message": "no"}}
    assert (await node.events())[3:] == [
        f"Warning FailedPostStartHook {APP}: PostStartHook failed: no",
        f"Normal Killing {APP}: FailedPostStartHook",
        f"Warning FailedPreStopHook {APP}: PreStopHook failed: exit code 2",
    ]


class Witness(list):
    def signalled(self, pod, container) -> None:
        self.append((round(now()), pod["metadata"]["name"], container))

    def stopped(self, pod, container, code, *, killed) -> None:
        self.append((round(now()), pod["metadata"]["name"], container, code, killed))


@pytest.mark.parametrize(("exits", "end"), [(True, 7), (False, 15)])
@on_virtual_node
async def test_a_witness_learns_whether_a_container_used_up_its_grace(node, exits, end) -> None:
    node.parts = replace(node.parts, stop_witness=(seen := Witness()))
    node.runtime.stubborn.add("app")
    node.wire.delays["StopContainer"] = 0.01
    await node.run(pod())
    await node.delete(2, grace_period_seconds=10)
    if exits:
        node.runtime.exit("web", "app", 137)
    await asyncio.sleep(10)
    assert seen == [(5, "web", "app"), (end, "web", "app", 137, not exits)]


@on_virtual_node
async def test_containers_wait_for_the_network_gate_which_waits_for_the_address(node) -> None:
    class Gate:
        active = True

        async def admit(self, pod, address) -> None:
            assert (await node.status(0.01, pod["metadata"]["name"]))["podIP"] == address
            if now() < 2:
                raise TimeoutError("no rules")

    node.parts = replace(node.parts, network_gate=Gate())
    await node.run(pod())
    assert await node.events(kind="Warning") == [
        "Warning NetworkNotReady: The pod's network is not ready: no rules"
    ]
    assert node.wire.times("CreateContainer") == [3]


@pytest.mark.parametrize("delay", [0, 4])
@on_virtual_node
async def test_a_volume_waits_for_its_object_follows_it_and_outlasts_it(node, delay) -> None:
    await node.start(volume_delay=delay)
    status = await node.run(
        pod(**EMPTY_DIR | {"volumes": [{"name": "v", "configMap": {"name": "c"}}]})
    )
    text = 'MountVolume.SetUp failed for volume "v" : configmap "c" not found'
    assert await node.events() == [f"Warning FailedMount: {text}"]
    assert app(status)["state"] == {"waiting": {"reason": "ContainerCreating", "message": text}}
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "0"})
    await asyncio.sleep(5)
    file = node.directory / f"kubelet/pods/{node.uid}/volumes/v/k"
    for old, new in ("01", "12"):
        await node.client.patch(kinds.CONFIG_MAP, "c", {"data": {"k": new}}, "default")
        await asyncio.sleep(3)
        assert file.read_text() == (old if delay else new)
        if new == "2":
            node.runtime.exit("web", "app")
        await asyncio.sleep(0.5 if new == "2" else 2)
        assert file.read_text() == new
    await node.client.delete(kinds.CONFIG_MAP, "c", "default")
    assert app(await node.status(25))["ready"]
    assert file.read_text() == "2"
    events = (await node.client.list(kinds.EVENT)).items
    assert [e["count"] for e in events if e["reason"] == "FailedMount"] == [6]


async def resize(node, cpu: str, name: str = "web") -> dict[str, str]:
    """Change a pod's request, and return its conditions about that."""
    found = await node.client.get(kinds.POD, name, "default")
    found["spec"]["containers"][0]["resources"]["requests"]["cpu"] = cpu
    await node.client.update(kinds.POD, found, subresource="resize")
    conditions = (await node.status(1, name))["conditions"]
    return {
        c["type"]: f"{c['status']} {c['reason']}: {c['message']}"
        for c in conditions
        if "Resize" in c["type"]
    }


@pytest.mark.ci
@on_virtual_node
async def test_a_resize_is_deferred_failing_and_done(node) -> None:
    for name in ("other", "web"):
        await node.run(pod(name=name, requests={"cpu": "1"}))
    later = "Deferred: Node didn't have enough resource: cpu, requested: 4000, used: 1000, "
    later += "capacity: 4000"
    error = 'Error: container "app": broken'
    assert await resize(node, "4") == {"PodResizePending": f"True {later}"}
    node.wire.answers["UpdateContainerResources"] = UNAVAILABLE
    assert await resize(node, "3") == {"PodResizeInProgress": f"True {error}"}
    node.wire.answers.clear()
    assert app(await node.status(1.5))["resources"] == {"requests": {"cpu": "3"}}
    assert node.wire.times("UpdateContainerResources") == [11, 13]
    last = node.wire.requests("UpdatePodSandboxResources")[-1]
    assert (last.pod_sandbox_id, last.resources.cpu_shares) == ("sandbox-3", 3072)
    assert [each for each in await node.events() if "Resize" in each] == [
        f"Warning Resize{later}",
        "Normal ResizeStarted: Pod resize started",
        f"Warning Resize{error}",
        "Normal ResizeCompleted: Pod resize completed",
    ]
    assert await resize(node, "2") == {}


@pytest.mark.ci
@on_virtual_node
async def test_freed_room_goes_to_the_waiting_resize_with_the_highest_priority(node) -> None:
    await node.create(kinds.PRIORITY_CLASS, "high", value=1)
    await node.run(pod(name="big", requests={"cpu": "2"}))
    await node.run(pod(name="low", requests={"cpu": "1"}))
    await node.run(pod(requests={"cpu": "1"}, priorityClassName="high", priority=1))
    assert await resize(node, "3", "low")
    await asyncio.sleep(1.5)
    assert await resize(node, "3")
    await node.delete(name="big")
    assert [app(await node.status(0, n))["allocatedResources"]["cpu"] for n in ("low", "web")] == [
        "1",
        "3",
    ]


@pytest.mark.ci
@pytest.mark.parametrize("is_known", [True, False])
@on_virtual_node
async def test_a_halt_stops_containers_in_order_and_their_pod_runs_again(node, is_known) -> None:
    def slow(name, seconds, **more):
        return container_spec(name, lifecycle={"preStop": {"sleep": {"seconds": seconds}}}, **more)

    sidecars = [slow(name, 1, restartPolicy="Always") for name in "ab"]
    await node.run(
        pod(
            container=slow("app", 3),
            initContainers=sidecars,
            restartPolicy="OnFailure",
            terminationGracePeriodSeconds=20,
        )
    )
    if not is_known:
        await node.stop()
        node.runtime.trouble = "not yet"  # So the next kubelet does not get as far as its pods.
        await node.start()
    halt, node.wire.delays["StopContainer"] = node.kubelet.halt, 1
    async with halt.held(Halt()):
        assert halt.is_held
        assert [halt.remaining(Halt(grace)) for grace in (9, 99)] == [
            {"default/web": 9},
            {"default/web": 20},
        ]
        await asyncio.sleep(10)
        node.runtime.trouble = ""
        await node.run(pod(name="new"), 10)
        assert not halt.remaining(Halt())
    assert node.wire.times("StopContainer") == [8, 9, 10]
    assert [r.container_id[-1] for r in node.wire.requests("StopContainer")] == ["4", "3", "2"]
    assert [app(await node.status(2, name))["ready"] for name in ("web", "new")] == [True, True]
    async with halt.held(Halt(0)):
        halt.keep_halted()
        await asyncio.sleep(2)
    await asyncio.sleep(30)
    assert not node.runtime.running("web")
    assert {r.timeout for r in node.wire.requests("StopContainer")[3:]} == {0}
