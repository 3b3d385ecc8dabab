"""Sandboxes, kills and clean-ups: their exact calls, also when the runtime is slow or fails."""

import asyncio
import contextlib
import json
from dataclasses import replace

import grpc
import pytest

from podling.kube import kinds
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.network_gate import OpenGate
from podling.node.kubelet.planning.pod_view import Halt
from tests.node.hollow.controlled_runtime import ControlledRuntime
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import UNAVAILABLE, Wire, clock, now, on_virtual_node

SIDECAR = container_spec("side", restartPolicy="Always")


def stops(node) -> list[tuple[int, int]]:
    """Return the time and the grace period of each call of StopContainer."""
    return [(round(at), r.timeout) for at, name, r in node.wire.calls if name == "StopContainer"]


@on_virtual_node
async def test_each_step_of_an_end_is_tried_once_a_second(node):
    await node.run(pod())
    ends = {"StopContainer": 7, "StopPodSandbox": 9, "RemovePodSandbox": 11}
    for method, end in ends.items():
        node.wire.answers[method] = lambda _, end=end: UNAVAILABLE if now() < end else None
    await node.delete(10)
    assert [node.wire.times(method) for method in ends] == [[5, 6, 7], [7, 8, 9], [9, 10, 11]]
    assert not await node.leftovers()


@on_virtual_node
async def test_a_container_that_is_gone_when_it_should_stop_is_no_trouble(node, caplog):
    await node.run(pod())
    node.runtime.exit("web", "app", notify=False)
    node.wire.answers["StopContainer"] = grpc.StatusCode.NOT_FOUND
    await node.delete(0.1)
    assert not await node.leftovers()
    assert "cannot stop" not in caplog.text


@pytest.mark.parametrize("hook", [4, 99])
@on_virtual_node
async def test_a_sidecar_waits_for_the_others_only_until_the_grace_period_ends(node, hook):
    side = SIDECAR | {"lifecycle": {"preStop": {"exec": {"command": ["a"]}}}}
    await node.run(pod(initContainers=[side]))
    node.wire.delays = {"StopContainer": 20, "ExecSync": hook}
    await node.delete(15, grace_period_seconds=10)
    assert stops(node) == [(5, 10), (15, 2)]


@on_virtual_node
async def test_the_shortest_of_several_halts_counts_and_zero_skips_the_hook(node):
    node.runtime.stubborn.add("app")
    await node.run(pod(lifecycle={"preStop": {"exec": {"command": ["a"]}}}))
    halt = node.kubelet.halt
    async with halt.held(Halt(20)):
        for grace in (99, 10, 0):
            await asyncio.sleep(1)
            async with halt.held(Halt(grace)):
                await asyncio.sleep(1)
    assert (stops(node), node.wire.times("ExecSync")) == ([(5, 20), (8, 10), (10, 0)], [5, 8])
    assert not (halt.is_held or await node.events(kind="Warning"))


@on_virtual_node
async def test_a_deletion_does_not_wait_for_the_hook_of_a_container_that_has_ended(node):
    await node.run(pod(lifecycle={"preStop": {"sleep": {"seconds": 20}}}))
    await node.delete(1)
    node.runtime.exit("web", "app")
    await asyncio.sleep(0.1)
    assert not await node.leftovers()
    await asyncio.sleep(1)
    assert not [timer for each in node.clock.timers for timer in each.pending()]


@on_virtual_node
async def test_a_container_that_was_killed_for_its_probe_restarts_even_after_a_clean_exit(node):
    node.runtime.stubborn.add("app")
    node.runtime.execute = lambda *_: (int(now() < 11), "")
    probe = {"exec": {"command": ["a"]}, "failureThreshold": 1}
    await node.run(pod(restartPolicy="OnFailure", livenessProbe=probe), 12)
    for phase in ("Running", "Succeeded"):
        node.runtime.exit("web", "app", 0)
        assert (await node.status(2))["phase"] == phase
    assert stops(node) == [(10, 30)]


@on_virtual_node
async def test_a_witness_hears_of_no_end_before_it_happens_and_of_no_kill_without_one(node):
    ends = []

    class Witness:
        def signalled(self, *_):
            pass

        entered = signalled

        def stopped(self, pod, container, code, *, killed):
            ends.append((code, killed))

    node.parts = replace(node.parts, stop_witness=Witness())
    await node.run(pod())
    node.wire.answers["StopContainer"] = UNAVAILABLE
    await node.delete(0.5, grace_period_seconds=2)
    node.wire.delays["StopContainer"] = 9
    await asyncio.sleep(5)
    node.runtime.exit("web", "app", 0)
    await asyncio.sleep(1)
    assert ends == [(0, False)]


@on_virtual_node
async def test_a_slow_pull_or_stop_keeps_an_advance_waiting_only_for_a_while(node):
    node.runtime.stubborn.add("app")
    node.wire.delays["PullImage"] = 12
    await node.run(pod(imagePullPolicy="Always"), 0.5)
    seen = ""
    for second in range(17):
        seen += "x" if node.clock.activity.busy() else "."
        await asyncio.sleep(0.5)
        await (node.delete(0.5) if second == 14 else asyncio.sleep(0.5))
    assert seen == "xxxxxxxxxx..x..x."  # The pull, the first second of the run, and the stop.


@on_virtual_node
async def test_a_runtime_class_is_read_again_only_after_a_failure(node):
    node.wire.answers["RunPodSandbox"] = lambda r: (
        UNAVAILABLE if r.runtime_handler == "bad" else None
    )
    await node.create(kinds.RUNTIME_CLASS, "c", handler="bad")
    await node.run(pod(runtimeClassName="c"), 0.5)
    assert (node.directory / f"logs/pods/default_web_{node.uid}").is_dir()
    for handler in ("good", "late"):
        await node.client.delete(kinds.RUNTIME_CLASS, "c")
        await node.create(kinds.RUNTIME_CLASS, "c", handler=handler)
        await asyncio.sleep(2)
    node.runtime.lose_sandbox("web")
    await asyncio.sleep(1)
    assert [r.runtime_handler for r in node.wire.requests("RunPodSandbox")] == [
        "bad",
        "good",
        "good",
    ]


@on_virtual_node
async def test_a_pod_hears_only_of_the_limits_of_its_own_level_that_concern_it(node):
    levels = {"sandboxed": [], "process": ["namespaces", "own_ports", "cluster_dns"]}
    node.runtime.capabilities = json.dumps({"levels": levels})
    await node.create(kinds.RUNTIME_CLASS, "c", handler="process")
    await node.run(pod(name="fine", dnsConfig={"nameservers": ["192.0.2.1"]}), 0.1)
    token = {"name": "kube-api-access-x"}
    await node.run(
        pod(
            runtimeClassName="c",
            hostNetwork=True,
            volumes=[token | {"secret": {"secretName": "none"}}],
            volumeMounts=[token | {"mountPath": "/t"}],
        ),
        0.1,
    )
    assert node.runtime.running("web") == ["app"]
    assert [e.partition(":")[0] for e in await node.events() if "{app}" not in e] == [
        "Normal ServiceAccountNotMounted"
    ]


@on_virtual_node
async def test_a_pod_is_told_once_about_each_of_its_ports_that_was_moved(node, moved):
    node.runtime = ControlledRuntime(clock, pod_cidr="127.9.64.0/24")
    node.wire = Wire(node.runtime)
    for port, protocol in ((5000, "TCP"), (5001, "UDP")):
        moved.record(port, protocol)
    ports = [
        {"containerPort": 5000},
        {"containerPort": 5001},
        {"containerPort": 5001, "protocol": "UDP"},
    ]
    await node.start()
    await node.api.store(
        kinds.POD, pod(containers=[container_spec("plain"), container_spec(ports=ports)])
    )
    await asyncio.sleep(0.1)
    assert await node.events("PortMoved") == [
        f"Normal PortMoved: A program of the machine has used port {port}/{protocol}; "
        f"outside of pods, use 127.9.64.2:1{port}"
        for port, protocol in ((5000, "TCP"), (5001, "UDP"))
    ]


@on_virtual_node
async def test_only_a_pod_with_an_address_waits_for_the_network_gate(node):
    class Closed(OpenGate):
        async def admit(self, pod, address):
            raise TimeoutError("no rules")

    node.parts = replace(node.parts, network_gate=Closed())
    await node.start(relist_interval=2)
    waiting = (await node.run(pod(), 0.5))["containerStatuses"][0]["state"]["waiting"]
    assert waiting["reason"] == "ContainerCreating"
    node.runtime.sandboxes["sandbox-1"].status.network.Clear()
    assert (await node.status(5))["phase"] == "Running"


@on_virtual_node
async def test_an_unexpected_error_becomes_an_event_and_the_pod_is_tried_again(node, caplog):
    class Faulty(TerminationMessages):
        def add_to(self, pod, runtime):
            if now() < 1:
                raise ZeroDivisionError
            return runtime

        def mount(self, *_):
            if now() < 11:
                raise OverflowError
            return []

    caplog.set_level("CRITICAL", "podling.node.kubelet.pods.pod_worker")
    node.parts = replace(node.parts, messages=Faulty)
    await node.run(pod(), 15)
    assert await node.events(kind="Warning") == [
        f"Warning FailedSync: error syncing pod: {name}Error()"
        for name in ("ZeroDivision", "Overflow")
    ]
    assert (node.wire.times("ImageStatus"), node.runtime.running("web")) == ([10, 11], ["app"])


@on_virtual_node
async def test_a_success_resets_the_delays_after_failed_starts(node):
    node.wire.answers["RunPodSandbox"] = lambda _: UNAVAILABLE if now() % 20 < 2 else None
    node.wire.answers["CreateContainer"] = lambda _: UNAVAILABLE if now() % 20 < 5 else None
    await node.run(pod(), 20)
    node.runtime.lose_sandbox("web")
    await asyncio.sleep(4.5)
    assert node.wire.times("RunPodSandbox") == [0, 1, 3, 20, 21, 23]
    assert node.wire.times("CreateContainer")[:4] == [3, 4, 6, 23]


@on_virtual_node
async def test_each_back_off_of_each_container_has_one_event(node):
    node.runtime.absent_images.add("none")
    await node.run(
        pod(containers=[container_spec("first", image="none"), *map(container_spec, "ab")]), 1
    )
    for name in "aabb":
        node.runtime.exit("web", name, 1)
        await asyncio.sleep(1)
    events = (await node.client.list(kinds.EVENT)).items
    assert [
        (e["involvedObject"]["fieldPath"], e["count"]) for e in events if e["reason"] == "BackOff"
    ] == [("spec.containers{a}", 1), ("spec.containers{b}", 1)]


@on_virtual_node
async def test_the_steps_of_a_start_and_of_a_deletion_are_reported_a_little_later(node):
    node.wire.delays = {"CreateContainer": 1, "StopPodSandbox": 1}
    assert "podIP" not in await node.run(pod(), 0.1)
    assert "podIP" in await node.status(0.2)
    assert (await node.status(0.75))["phase"] == "Running"
    before = await node.status(5)
    await node.delete(0)
    assert await node.status(0.1) == before
    assert "terminated" in (await node.status(0.2))["containerStatuses"][0]["state"]


@on_virtual_node
async def test_a_pod_s_room_is_free_as_soon_as_it_is_reported_as_finished(node):
    node.runtime.stubborn.add("side")
    await node.run(pod(restartPolicy="Never", initContainers=[SIDECAR], requests={"cpu": "3"}))
    assert (await node.run(pod(name="early", requests={"cpu": "3"}), 1))["phase"] == "Failed"
    node.runtime.exit("web", "app")
    assert (await node.status(1))["phase"] == "Succeeded"
    assert (await node.run(pod(name="next", requests={"cpu": "3"}), 1))["phase"] == "Running"
    assert len(node.runtime.sandboxes) == 2
    await node.kubelet.shutdown.run()
    assert "TerminationByKubelet" not in str(await node.status(1))


@on_virtual_node
async def test_a_container_that_ends_during_its_hook_is_reported_with_its_exit_code(node):
    await node.run(pod(restartPolicy="Never", lifecycle={"postStart": {"sleep": {"seconds": 8}}}))
    node.runtime.exit("web", "app", 0)
    node.runtime.lose_sandbox("web")
    assert [(await node.status(2))["phase"] for _ in "ab"] == ["Pending", "Succeeded"]


@pytest.mark.parametrize("is_halted", [False, True])
@on_virtual_node
async def test_a_sandbox_that_turns_up_without_a_pod_is_removed_unless_the_node_is_halted(
    node, is_halted
):
    await node.run(pod())
    await node.stop()
    await node.delete(0, grace_period_seconds=0)
    hidden = node.runtime.sandboxes
    node.runtime.sandboxes = {}
    await node.start(relist_interval=2)
    async with node.kubelet.halt.held(Halt()) if is_halted else contextlib.nullcontext():
        node.runtime.sandboxes = hidden
        node.runtime.say("web", "app", "hello")
        await asyncio.sleep(5)
    await asyncio.sleep(1)
    assert (stops(node), await node.leftovers()) == ([(10 if is_halted else 7, 2)], [])
    (event,) = (e for e in (await node.client.list(kinds.EVENT)).items if e["reason"] == "Killing")
    assert event["involvedObject"] == {
        "apiVersion": "v1",
        "kind": "Pod",
        "namespace": "default",
        "name": "web",
        "uid": node.uid,
        "fieldPath": "spec.containers{app}",
    }


@on_virtual_node
async def test_even_the_shortest_deadline_ends_a_pod_in_time(node):
    await node.start()
    await asyncio.sleep(0.7)  # The start time is a whole second, so little of the deadline is left.
    await node.run(pod(activeDeadlineSeconds=1), 2)
    assert node.wire.times("StopContainer") == [1]
