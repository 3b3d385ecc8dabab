"""Cases in which two values differ that are equal for most pods."""

from dataclasses import replace
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import downward, environment
from podling.node.kubelet.containers.references import Sources
from podling.node.kubelet.cri.runtime_client import StreamsWanted
from podling.node.kubelet.eviction import victims
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.planning import pod_plan, pod_spec, pod_status, resources
from podling.node.kubelet.planning.eviction_thresholds import Shortage
from podling.node.kubelet.planning.pod_view import Eviction, Halt, Health
from podling.node.kubelet.planning.runtime_status import ContainerState
from tests.node.kubelet.builders import (
    NOW,
    container_spec,
    exited,
    pod,
    running,
    runtime,
    sandbox,
    view,
)
from tests.node.kubelet.housekeeping.chores import runtime_with
from tests.node.kubelet.node_harness import condition
from tests.virtual_time import in_virtual_time

MIB = 2**20
SIDECAR = container_spec("side", restartPolicy="Always")
LISTS = {
    "initContainers": "initContainerStatuses",
    "containers": "containerStatuses",
    "ephemeralContainers": "ephemeralContainerStatuses",
}


def status_of(seen, host_ips=()):
    return pod_status.compute(
        seen, pod_plan.plan(seen, NOW), {}, host_ips=host_ips, runtime_name="r", now=NOW
    )


def test_a_status_has_the_start_and_the_pullable_image_of_each_run():
    first = exited(created_at=1, started_at=2, finished_at=3)
    second = running(attempt=1, created_at=4, started_at=5, image_ref="a@digest", image_id="local")
    (found,) = status_of(view(pod(), sandbox(), first, second))["containerStatuses"]
    last = found["lastState"]["terminated"]
    stamps = last["startedAt"], last["finishedAt"], found["state"]["running"]["startedAt"]
    assert [each[-3:] for each in stamps] == ["02Z", "03Z", "05Z"]
    assert (found["imageID"], last["containerID"]) == ("a@digest", "r://app-0")


def test_runs_are_ordered_by_their_attempts_although_the_clock_was_set_back():
    runs = [exited(attempt=n, created_at=9 - n) for n in range(3)]
    found = runtime(sandbox(), replace(sandbox(1), created_at=1), *runs)
    assert (found.sandbox.attempt, found.newest("app"), found.previous("app")) == (
        1,
        runs[2],
        runs[1],
    )


def test_the_first_address_of_two_is_the_main_one():
    own = "fd00::2", "10.1.0.2"
    hosts = "fd00::1", "10.1.0.1"
    status = status_of(view(pod(), replace(sandbox(), ips=own)), hosts)
    facts = downward.PodFacts(own, hosts, {})
    for field, expected in (("podIP", own[0]), ("hostIP", hosts[0])):
        assert status[field] == downward.field_value(pod(), f"status.{field}", facts) == expected
    inputs = environment.EnvironmentInputs(Sources(), {}, facts)
    assert environment.build(pod(), {}, inputs) == {"POD_IP": own[0]}


def test_a_sidecar_that_has_started_need_not_be_ready_for_the_others_to_begin():
    seen = view(
        pod(initContainers=[SIDECAR]),
        sandbox(),
        running("side"),
        health={"side-0": Health(ready=False)},
    )
    assert pod_plan.plan(seen, NOW).start == [pod_plan.Start("app", 0)]
    assert condition({"status": status_of(seen)}, "Initialized") == "True"


@pytest.mark.parametrize("ready", [True, False])
def test_neither_a_sidecar_nor_a_debugger_decides_the_outcome_of_a_job(ready):
    job = pod(
        restartPolicy="Never",
        initContainers=[SIDECAR],
        ephemeralContainers=[container_spec("debug")],
    )
    ends = exited(), exited("side", code=137), exited("debug", code=1)
    assert status_of(view(job, sandbox(ready=ready), *ends))["phase"] == "Succeeded"
    busy = view(job, sandbox(), exited(), running("side"), running("debug"))
    assert [each.name for each in pod_plan.plan(busy, NOW).kill] == ["debug", "side"]


def test_a_container_in_an_unknown_state_counts_as_a_run():
    unknown = replace(exited(code=137), state=ContainerState.UNKNOWN)
    assert pod_plan.plan(view(pod(), sandbox(), unknown), NOW).start == [
        pod_plan.Start("app", 1, restart=True)
    ]


def test_a_sandbox_is_numbered_after_the_last_one_and_not_by_their_count():
    assert pod_plan.plan(view(pod(), sandbox(5, ready=False)), NOW).create_sandbox == 6


@pytest.mark.parametrize("kind", LISTS)
def test_every_kind_of_container_keeps_its_count_after_a_reboot(kind):
    ran = {"name": "x", "containerID": "r://x", "restartCount": 4}
    whole = pod(**{kind: [container_spec("x")]}, status={LISTS[kind]: [ran]})
    assert status_of(view(whole))[LISTS[kind]][0]["restartCount"] == 4
    assert pod_spec.field_path(whole, "x") == f"spec.{kind}{{x}}"


@pytest.mark.parametrize("shortest", ["deletion", "eviction", "halt"])
def test_of_several_reasons_to_stop_the_most_urgent_gives_the_grace_period(shortest):
    grace = {"deletion": 9, "eviction": 9, "halt": 9} | {shortest: 3}
    deleted = pod(deleting=True, metadata={"deletionGracePeriodSeconds": grace["deletion"]})
    seen = view(
        deleted,
        sandbox(),
        running(),
        eviction=Eviction("A", "b", grace["eviction"]),
        halt=Halt(grace["halt"]),
    )
    assert [each.grace for each in pod_plan.plan(seen, NOW).kill] == [3]


def test_a_deadline_does_not_fail_a_job_that_has_succeeded():
    status = status_of(view(pod(phase="Succeeded"), exited(), deadline_passed=True))
    assert (status["phase"], status.get("reason")) == ("Succeeded", None)


def test_a_pod_that_is_deleted_on_a_halted_node_still_finishes():
    assert pod_plan.plan(view(pod(deleting=True), exited(), halt=Halt()), NOW).finished


def test_a_deletion_does_not_have_the_grace_period_of_a_failed_probe():
    deleted = pod(deleting=True, livenessProbe={"terminationGracePeriodSeconds": 3})
    seen = view(deleted, sandbox(), running(), health={"app-0": Health(failed="liveness")})
    assert [(each.grace, each.restart) for each in pod_plan.plan(seen, NOW).kill] == [(30, False)]


def test_a_sidecar_s_mounts_count_like_a_main_container_s():
    mounts = {"volumeMounts": [{"name": "v", "mountPropagation": "Bidirectional"}]}
    whole = pod(
        initContainers=[SIDECAR | mounts], ephemeralContainers=[container_spec("debug", **mounts)]
    )
    assert pod_spec.shares_mounts(whole)
    assert not pod_spec.needs_new_volume(whole, "debug")


def test_a_named_port_is_the_container_s_and_not_the_host_s():
    spec = container_spec(ports=[{"name": "http", "containerPort": 80, "hostPort": 8080}])
    assert pod_spec.port_number(spec, "http") == 80


def test_a_container_s_own_limits_come_before_its_pod_s_and_its_request_gives_its_weight():
    spec = container_spec(
        resources={"requests": {"cpu": "1", "memory": "1"}, "limits": {"cpu": "2", "memory": "2"}}
    )
    whole = pod(
        container=spec, resources=spec["resources"] | {"limits": {"cpu": "3", "memory": "3"}}
    )
    found = resources.of_container(whole, spec)
    assert (found, found.memory_request) == (resources.LinuxResources(1024, 200_000, 2), 1)
    assert resources.oom_score_adj(whole, spec, 10) == 900


def test_a_pod_s_own_variable_and_a_later_source_win_in_a_reference():
    sources = Sources({("ConfigMap", name): {"data": {"A": name}} for name in "yx"})
    spec = {
        "envFrom": [{"configMapRef": {"name": name}} for name in "yx"],
        "env": [{"name": "B", "value": "$(A)"}],
    }
    inputs = environment.EnvironmentInputs(sources, {"A": "service"}, downward.PodFacts((), (), {}))
    assert environment.build(pod(), spec, inputs) == {"A": "x", "B": "x"}


def test_init_containers_share_in_the_limit_on_termination_messages(tmp_path):
    spec = container_spec(terminationMessagePath="/m")
    whole = pod(container=spec, initContainers=list(map(container_spec, "abc")))
    messages = TerminationMessages(tmp_path)
    Path(messages.mount(whole, spec, 0)[0].host_path).write_text("x" * 4096)
    assert len(messages.add_to(whole, runtime(exited())).newest("app").message) == 3072


@pytest.mark.parametrize(
    ("resource", "victim"), [("ephemeral-storage", "bytes"), ("inodes", "files")]
)
def test_a_disk_s_bytes_and_its_inodes_have_different_victims(resource, victim):
    stats = {
        uid: {"ephemeral-storage": {"usedBytes": size * MIB, "inodesUsed": files}, "containers": []}
        for uid, size, files in (("bytes", 99, 500), ("files", 9, 5000))
    }
    found = victims.for_shortage(
        Shortage(resource, "1", 0, 0), [pod(uid=uid) for uid in stats], stats
    )
    assert found[0] == pod(uid=victim)


@pytest.mark.parametrize("stream", ["stdin", "stdout", "stderr", "tty"])
@in_virtual_time
async def test_each_stream_of_an_exec_or_attach_is_asked_for_by_itself(stream):
    wire, client, _ = runtime_with()
    wire.answers = {"Exec": cri.ExecResponse(), "Attach": cri.AttachResponse()}
    wanted = replace(StreamsWanted(False, False, False, False), **{stream: True})
    await client.exec_url("", [], wanted)
    await client.attach_url("", wanted)
    assert [field.name for *_, request in wire.calls for field, _ in request.ListFields()] == [
        stream
    ] * 2
