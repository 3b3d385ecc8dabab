"""The CRI server over a real gRPC socket, with a real shim and real processes."""

import asyncio
import json
import os
import re
import signal
import socket
from collections.abc import Awaitable
from typing import Any

import grpc
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.shim.process_files import StateError
from tests import abilities
from tests.node.runtime.launched import ShimProcess, alive, shares_shim
from tests.node.runtime.served import Node
from tests.waiting import becomes, until

pytestmark = pytest.mark.also_as_root


async def refused(call: Awaitable[Any], code: grpc.StatusCode, text: str) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await call
    assert caught.value.code() == code, caught.value.details()
    assert re.search(text, caught.value.details() or ""), caught.value.details()


async def process_id(node: Node, container: str) -> int:
    response = await node.cri.ContainerStatus(
        cri.ContainerStatusRequest(container_id=container, verbose=True)
    )
    return int(json.loads(response.info["info"])["pid"])


@shares_shim
async def test_it_says_who_it_is_and_what_it_can_do(node: Node) -> None:
    version = await node.cri.Version(cri.VersionRequest())
    assert (version.version, version.runtime_name, version.runtime_api_version) == (
        "0.1.0", "podling", "v1",
    )  # fmt: skip
    status = await node.cri.Status(cri.StatusRequest(verbose=True))
    assert {entry.type: entry.status for entry in status.status.conditions} == {
        "RuntimeReady": True, "NetworkReady": True,
    }  # fmt: skip
    assert "cgroup_controllers" in json.loads(status.info["capabilities"])
    assert json.loads(status.info["capabilities"])["mount_namespace"] in ("root", "user", "none")


@shares_shim
async def test_statuses_and_lists_repeat_what_the_kubelet_has_asked_for(node: Node) -> None:
    """After a restart, the kubelet knows its containers only by these fields."""
    marks = {"labels": {"a": "b"}, "annotations": {"c": "d"}}
    asked = marks | {
        "metadata": cri.ContainerMetadata(name="main", attempt=3),
        "image": cri.ImageSpec(image="example.com/app:1"),
        "stop_signal": cri.SIGUSR1,
    }
    sandbox = await node.sandbox(**marks)
    status = await node.status(await node.create(sandbox, "true", **asked))
    assert {field: getattr(status, field) for field in asked} == asked
    request = cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox)
    sandbox_status = (await node.cri.PodSandboxStatus(request)).status
    assert {field: getattr(sandbox_status, field) for field in marks} == marks

    (listed,) = (await node.cri.ListContainers(cri.ListContainersRequest())).containers
    (listed_sandbox,) = (await node.cri.ListPodSandbox(cri.ListPodSandboxRequest())).items
    for brief, full in ((listed, status), (listed_sandbox, sandbox_status)):
        for field in set(brief.DESCRIPTOR.fields_by_name) & set(full.DESCRIPTOR.fields_by_name):
            assert getattr(brief, field) == getattr(full, field), field


@shares_shim
async def test_a_container_runs_from_creation_to_removal(node: Node) -> None:
    sandbox = await node.sandbox(labels={"app": "web"})
    container = await node.create(
        sandbox, "sh", "-c", 'echo "$GREETING $0"; pwd; exit 3', args=[b"world"],
        envs=[cri.KeyValue(key="GREETING", value=b"hello")], working_dir=str(node.folder),
        annotations={"a": "b"},
    )  # fmt: skip
    created = await node.status(container)
    assert (created.state, created.started_at) == (cri.CONTAINER_CREATED, 0)
    await node.start_container(container)
    ended = await node.ended(container)
    assert (ended.state, ended.exit_code, ended.reason) == (cri.CONTAINER_EXITED, 3, "Error")
    assert 0 < ended.created_at <= ended.started_at <= ended.finished_at
    assert ended.annotations == {"a": "b"}
    assert node.log() == f"hello world\n{node.folder}\n"
    await node.cri.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=sandbox))
    await node.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox))
    assert not (await node.cri.ListPodSandbox(cri.ListPodSandboxRequest())).items
    assert not (await node.cri.ListContainers(cri.ListContainersRequest())).containers
    await until(lambda: ("DELETED", sandbox) in node.seen(), "the last event")
    assert node.seen() == [
        ("CREATED", sandbox), ("STARTED", sandbox), ("CREATED", container),
        ("STARTED", container), ("STOPPED", container), ("STOPPED", sandbox),
        ("DELETED", container), ("DELETED", sandbox),
    ]  # fmt: skip
    assert node.events[4].containers_statuses[0].exit_code == 3
    await until(
        lambda: not list((node.folder / "runtime" / "sandboxes").iterdir()), "the folder to go"
    )


@shares_shim
@pytest.mark.parametrize(
    ("command", "code", "reason"),
    [
        (("true",), 0, "Completed"),
        (("sh", "-c", "kill -9 $$"), 137, "Error"),
        (("sh", "-c", "exit 127"), 127, "Error"),
    ],
)
async def test_ends_have_reasons(
    node: Node, command: tuple[str, ...], code: int, reason: str
) -> None:
    ended = await node.ended(await node.run(*command))
    assert (ended.exit_code, ended.reason, ended.message) == (code, reason, "")


@shares_shim
async def test_a_command_that_cannot_run_fails_the_start_and_says_so_later_too(node: Node) -> None:
    container = await node.create(await node.sandbox(), "no-such-program")
    text = 'exec: "no-such-program": executable file not found in \\$PATH'
    await refused(node.start_container(container), grpc.StatusCode.UNKNOWN, text)
    ended = await node.ended(container)
    assert (ended.exit_code, ended.reason) == (128, "StartError")
    assert re.fullmatch(text, ended.message)
    assert ("STARTED", container) not in node.seen()
    await refused(
        node.start_container(container), grpc.StatusCode.FAILED_PRECONDITION, "already been started"
    )


@shares_shim
async def test_images_are_commands(node: Node) -> None:
    sandbox = await node.sandbox()
    mapped = await node.create(sandbox, image=cri.ImageSpec(image="shop/web:7"))
    await node.start_container(mapped)
    assert (await node.status(mapped)).state == cri.CONTAINER_RUNNING
    await refused(
        node.create(sandbox, metadata=cri.ContainerMetadata(name="other")),
        grpc.StatusCode.NOT_FOUND,
        'ErrImagePull: .*image "example.com/app:1" has no command .* give the container',
    )
    pulled = await node.images.PullImage(
        cri.PullImageRequest(image=cri.ImageSpec(image="shop/web:7"))
    )
    present = await node.images.ImageStatus(
        cri.ImageStatusRequest(image=cri.ImageSpec(image="shop/web:7"))
    )
    status = await node.status(mapped)
    assert pulled.image_ref == present.image.id == status.image_id == status.image_ref
    await refused(
        node.images.PullImage(cri.PullImageRequest(image=cri.ImageSpec(image="Not A Name"))),
        grpc.StatusCode.INVALID_ARGUMENT,
        "InvalidImageName",
    )


@shares_shim
async def test_stopping_is_graceful_then_not_and_may_be_repeated(node: Node) -> None:
    polite = await node.run(
        "sh", "-c", "trap 'exit 9' TERM; echo set; while :; do sleep 0.01; done"
    )
    await until(lambda: "set\n" in node.log(), "the trap")
    request = cri.StopContainerRequest(container_id=polite, timeout=10)
    await node.cri.StopContainer(request)
    assert (await node.status(polite)).exit_code == 9
    await node.cri.StopContainer(request)
    stubborn = await node.run("sleep", "60", name="other", stop_signal=cri.SIGUSR1)
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=stubborn, timeout=10))
    assert (await node.status(stubborn)).exit_code == 128 + signal.SIGUSR1
    await node.cri.StopContainer(cri.StopContainerRequest(container_id="unknown"))


@shares_shim
async def test_removing_a_sandbox_ends_and_removes_what_runs_in_it(node: Node) -> None:
    container = await node.run("sleep", "60")
    pid = await process_id(node, container)
    assert alive(pid)
    sandbox = (await node.cri.ListPodSandbox(cri.ListPodSandboxRequest())).items[0].id
    await node.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox))
    assert not alive(pid)
    await refused(node.status(container), grpc.StatusCode.NOT_FOUND, "not found")
    await node.cri.RemovePodSandbox(cri.RemovePodSandboxRequest(pod_sandbox_id=sandbox))


@shares_shim
async def test_sandboxes_have_addresses_of_the_range(node: Node) -> None:
    first, second = await node.sandbox("a"), await node.sandbox("b")

    async def address(sandbox: str) -> str:
        request = cri.PodSandboxStatusRequest(pod_sandbox_id=sandbox)
        return (await node.cri.PodSandboxStatus(request)).status.network.ip

    assert (await address(first), await address(second)) == ("127.1.65.2", "127.1.65.3")
    await node.cri.StopPodSandbox(cri.StopPodSandboxRequest(pod_sandbox_id=first))
    assert await address(first) == ""
    assert await address(await node.sandbox("c")) == "127.1.65.4"
    update = cri.UpdateRuntimeConfigRequest()
    update.runtime_config.network_config.pod_cidr = "10.0.0.0/24"
    await refused(
        node.cri.UpdateRuntimeConfig(update), grpc.StatusCode.INVALID_ARGUMENT, "loopback"
    )


@shares_shim
async def test_lists_are_filtered(node: Node) -> None:
    one = await node.sandbox("a", labels={"app": "x"})
    two = await node.sandbox("b", labels={"app": "y"})
    container = await node.create(two, "sleep", "60", labels={"tier": "back"})
    await node.create(one, "sleep", "60")

    async def containers(**values: Any) -> list[str]:
        request = cri.ListContainersRequest(filter=cri.ContainerFilter(**values))
        return [item.id for item in (await node.cri.ListContainers(request)).containers]

    assert await containers(label_selector={"tier": "back"}) == [container]
    assert await containers(pod_sandbox_id=two) == [container]
    assert await containers(id=container) == [container]
    assert await containers(state=cri.ContainerStateValue(state=cri.CONTAINER_RUNNING)) == []
    request = cri.ListPodSandboxRequest(filter=cri.PodSandboxFilter(label_selector={"app": "x"}))
    assert [item.id for item in (await node.cri.ListPodSandbox(request)).items] == [one]


@shares_shim
async def test_what_exists_is_not_made_twice(node: Node) -> None:
    sandbox = await node.sandbox()
    await refused(node.sandbox(), grpc.StatusCode.ALREADY_EXISTS, f"exists as {sandbox}")
    container = await node.create(sandbox, "sleep", "60")
    await refused(
        node.create(sandbox, "sleep", "60"),
        grpc.StatusCode.ALREADY_EXISTS,
        f"exists as {container}",
    )
    await refused(node.create("nope", "true"), grpc.StatusCode.NOT_FOUND, "sandbox nope not found")


@pytest.mark.ci_root
async def test_commands_run_inside(node: Node) -> None:
    container = await node.run("sleep", "60", envs=[cri.KeyValue(key="A", value=b"1")])

    async def exec_sync(*command: str, timeout: int = 0) -> cri.ExecSyncResponse:
        return await node.cri.ExecSync(
            cri.ExecSyncRequest(container_id=container, cmd=command, timeout=timeout)
        )

    result = await exec_sync("sh", "-c", "echo $A; echo no >&2; exit 4")
    assert (result.stdout, result.stderr, result.exit_code) == (b"1\n", b"no\n", 4)
    await refused(
        exec_sync("sleep", "60", timeout=1), grpc.StatusCode.DEADLINE_EXCEEDED, "timed out"
    )
    await refused(exec_sync("no-such"), grpc.StatusCode.UNKNOWN, "not found in")
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container))
    await refused(exec_sync("true"), grpc.StatusCode.FAILED_PRECONDITION, "not running")


@pytest.mark.ci_root
async def test_usage_is_counted(node: Node) -> None:
    container = await node.run("sh", "-c", "dd if=/dev/urandom bs=20M count=1 | sleep 600")
    request = cri.ContainerStatsRequest(container_id=container)
    async with asyncio.timeout(30):
        while True:
            stats = (await node.cri.ContainerStats(request)).stats
            if stats.cpu.usage_core_nano_seconds.value and stats.memory.rss_bytes.value > 1_000_000:
                break
            await asyncio.sleep(0.02)
    listed = await node.cri.ListPodSandboxStats(cri.ListPodSandboxStatsRequest())
    assert listed.stats[0].linux.process.process_count.value >= 1


@shares_shim
async def test_threads_and_both_kinds_of_cpu_time_are_measured_with_or_without_cgroups(node):
    await node.run("sh", "-c", "while :; do : </dev/null; done")

    async def measured():
        answer = await node.cri.ListPodSandboxMetrics(cri.ListPodSandboxMetricsRequest())
        (container,) = answer.pod_metrics[0].container_metrics
        values = {one.name: one.value.value + one.fraction for one in container.metrics}
        assert values.get("container_memory_max_usage_bytes") != 0, "a peak was made up"
        names = "threads", "cpu_user_seconds_total", "cpu_system_seconds_total"
        return all(values[f"container_{name}"] for name in names)

    await until(measured, "threads, user time and system time")


@shares_shim
async def test_pods_see_their_own_names(node: Node) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    dns = cri.DNSConfig(
        servers=["127.77.0.10"], searches=["default.svc.cluster.local"], options=["ndots:5"]
    )
    sandbox = await node.sandbox(dns_config=dns)
    container = await node.create(sandbox, "cat", "/etc/resolv.conf", "/etc/hosts")
    await node.start_container(container)
    await node.ended(container)
    assert node.log() == (
        "search default.svc.cluster.local\nnameserver 127.77.0.10\noptions ndots:5\n"
        "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n127.1.65.2\tweb\n"
    )


@pytest.mark.ci_root
async def test_volumes_and_device_files_are_seen(node: Node) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    (node.folder / "secret").mkdir()
    (node.folder / "secret" / "token").write_text("s3cret\n")
    (node.folder / "message").touch()
    message = f"/dev/{node.folder.name}"
    script = f"""
cat /var/run/secrets/example.com/token; echo ended > {message}
echo thrown > /dev/null; test -c /dev/null && test -c /dev/pts/ptmx && test -k /dev/shm
"""
    container = await node.create(
        await node.sandbox(), "sh", "-c", script,
        mounts=[
            cri.Mount(container_path="/var/run/secrets/example.com",
                      host_path=str(node.folder / "secret"), readonly=True),
            cri.Mount(container_path=message, host_path=str(node.folder / "message")),
        ],
    )  # fmt: skip
    await node.start_container(container)
    ended = await node.ended(container)
    assert (ended.exit_code, node.log()) == (0, "s3cret\n")
    assert (node.folder / "message").read_text() == "ended\n"
    assert node.folder.name not in os.listdir("/dev")


@shares_shim
async def test_the_server_restarts_without_touching_a_container(node: Node) -> None:
    before = await node.run("sh", "-c", "exit 6", name="before")
    await node.ended(before)
    running = await node.run("sleep", "60", name="running")
    gate = node.folder / "gate"
    os.mkfifo(gate)
    shared = cri.Mount(host_path=str(gate), container_path=str(gate))
    meanwhile = await node.run(
        "sh", "-c", f"read line < {gate}; exit 7", name="meanwhile", mounts=[shared]
    )
    old = await node.status(running)
    await node.stop()
    fd = os.open(gate, os.O_RDWR)
    os.write(fd, b"go\n")
    pid = json.loads(next((node.shim.state_dir / "processes").glob(f"{running}.json")).read_text())
    assert alive(pid["process"]["pid"])
    await until(
        lambda: (
            '"exit_code": 7'
            in (node.shim.state_dir / "processes" / f"{meanwhile}.json").read_text()
        ),
        "the end without a server",
    )
    os.close(fd)
    node.events.clear()
    await node.start()
    assert (await node.status(before)).exit_code == 6
    assert (await node.status(meanwhile)).exit_code == 7
    assert await node.status(running) == old
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=running, timeout=5))
    assert (await node.ended(running)).exit_code == 143
    third = await node.sandbox("third")
    request = cri.PodSandboxStatusRequest(pod_sandbox_id=third)
    assert (await node.cri.PodSandboxStatus(request)).status.network.ip == "127.1.65.5"


@pytest.mark.ci_root
async def test_a_lost_shim_is_said_and_its_containers_are_seen_to_have_ended(
    node: Node,
) -> None:
    container = await node.run("sleep", "60")
    node.shim.end(signal.SIGKILL)

    async def ready() -> bool:
        status = await node.cri.Status(cri.StatusRequest())
        return all(entry.status for entry in status.status.conditions)

    await becomes(ready, False)
    await refused(node.run("true", name="late"), grpc.StatusCode.UNAVAILABLE, "shim")
    assert node.shim.start()
    ended = await node.ended(container)
    assert (ended.exit_code, ended.reason) == (255, "ContainerStatusUnknown")
    assert "shim ended" in ended.message
    assert await ready()


@pytest.mark.ci_root
async def test_processes_without_a_record_are_ended(node: Node) -> None:
    await node.run("sleep", "60.9")
    await node.stop()
    for path in (node.folder / "runtime" / "sandboxes").glob("*/sandbox.json"):
        path.unlink()
    await node.start()
    processes = node.shim.state_dir / "processes"
    await until(lambda: not list(processes.iterdir()), "the process to be ended and forgotten")


@pytest.mark.ci_root
async def test_records_that_a_loss_of_power_left_empty_do_not_stop_the_node(node: Node) -> None:
    await node.run("sleep", "60")
    await node.stop()
    node.shim.close()
    for path in node.folder.rglob("*.json"):
        path.write_bytes(b"")
    assert node.shim.start(), node.shim.errors()
    await node.start()
    await node.run("sleep", "60")


@pytest.mark.ci_root
@pytest.mark.parametrize("name", ["sandbox.json", "container-*.json"])
async def test_a_damaged_record_is_named(node: Node, name: str) -> None:
    container = await node.run("sleep", "60")
    pid = json.loads((node.shim.state_dir / "processes" / f"{container}.json").read_text())
    await node.stop()
    path = next((node.folder / "runtime" / "sandboxes").glob(f"*/{name}"))
    path.write_text(path.read_text()[:-20])
    with pytest.raises(StateError, match=f"{re.escape(str(path))} is damaged .* remove this file"):
        await node.start()
    assert alive(pid["process"]["pid"])


@shares_shim
async def test_records_with_secrets_are_for_this_user_only(node: Node) -> None:
    await node.run("sleep", "60", envs=[cri.KeyValue(key="PASSWORD", value=b"hush")])
    for path in (node.folder / "cri.sock", *(node.folder / "runtime").rglob("*.json")):
        if not any(part.startswith("changes-") for part in path.parts):  # The container's files.
            assert path.stat().st_mode & 0o077 == 0, path


@pytest.mark.ci_root
async def test_containers_run_as_the_user_that_is_asked_for(node: Node) -> None:
    linux = cri.LinuxContainerConfig()
    linux.security_context.run_as_user.value = 12345
    container = await node.create(
        await node.sandbox(), "sh", "-c", "id -u; id -G; touch here && ls", linux=linux
    )
    status = await node.cri.Status(cri.StatusRequest(verbose=True))
    if os.getuid() != 0 and json.loads(status.info["capabilities"])["mount_namespace"] == "none":
        await refused(
            node.start_container(container), grpc.StatusCode.UNKNOWN, "cannot run as user 12345"
        )
        return
    await node.start_container(container)
    assert (await node.ended(container)).exit_code == 0
    uid, groups, listed = node.log().splitlines()
    assert (uid, listed) == ("12345", "here")
    assert groups == "0" or os.getuid() != 0  # Only root can drop its supplementary groups.
    sleeper = await node.run("sleep", "60", name="sleeper", linux=linux)
    pid = await process_id(node, sleeper)
    node.shim.end(signal.SIGKILL)
    await until(lambda: not alive(pid), "the end of another user's process")


@shares_shim
async def test_a_socket_left_by_a_killed_server_is_no_hindrance(node: Node) -> None:
    await node.stop()
    left = socket.socket(socket.AF_UNIX)
    left.bind(str(node.folder / "cri.sock"))
    left.close()
    await node.start()
    await node.sandbox()


@pytest.mark.ci_root
async def test_the_shim_stops_with_its_containers(node: Node, shim: ShimProcess) -> None:
    container = await node.run("sleep", "60")
    assert shim.end(signal.SIGTERM) == 0
    assert shim.start()
    assert (await node.ended(container)).exit_code == 143


@shares_shim
async def test_an_id_may_be_abbreviated_as_crictl_prints_it(node: Node) -> None:
    container = await node.create(await node.sandbox(), "true")
    assert (await node.status(container[:13])).id == container
