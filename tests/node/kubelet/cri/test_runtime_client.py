"""Each call reaches the runtime with all its arguments, has a deadline, and names its failure."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import grpc
import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.cripb import api_pb2_grpc
from podling.node.images.logins import Credentials
from podling.node.inprocess_channel import channel_to
from podling.node.kubelet.cri.runtime_cache import Snapshot
from podling.node.kubelet.cri.runtime_client import (
    RuntimeCallError,
    RuntimeClient,
    RuntimeConditions,
    StreamsWanted,
)
from podling.node.kubelet.planning.resources import LinuxResources
from podling.node.kubelet.planning.runtime_status import Container, ContainerState, Sandbox
from tests.node.kubelet.virtual_node import UNAVAILABLE, Wire, now
from tests.virtual_time import in_virtual_time

C, S, URL = {"container_id": "c"}, {"pod_sandbox_id": "s"}, {"url": "u"}
POD, IMAGE, SHARES = {"hostname": "h"}, {"image": "i"}, {"cpu_shares": 2}
LOGIN = {"username": "a", "password": "b", "identity_token": "c", "registry_token": "d"}
STREAMS = dict.fromkeys(("stdin", "stdout", "stderr", "tty"), True)
HANDLER = {"name": "h", "features": {"recursiveReadOnlyMounts": False, "userNamespaces": True}}
STATUS = {
    "status": {
        "conditions": [
            {"type": "RuntimeReady", "status": True},
            {"type": "NetworkReady", "reason": "r", "message": "m"},
        ]
    },
    "info": {"capabilities": '{"a": 1}'},
    "runtime_handlers": [{"name": "h", "features": {"user_namespaces": True}}],
}
# fmt: off
CALLS = [
    ("version", [], "Version", {"version": "v1"}, 10,
     {"runtime_name": "n", "runtime_version": "1"}, ("n", "1")),
    ("conditions", [], "Status", {"verbose": True}, 10,
     STATUS, RuntimeConditions(True, False, "r: m", {"a": 1}, [HANDLER])),
    *(("conditions", [], "Status", {"verbose": True}, 10,
       {"info": {"capabilities": text}}, RuntimeConditions(False, False, "", {}, []))
      for text in ("{", "1")),
    ("set_pod_cidrs", [["a", "b"]], "UpdateRuntimeConfig",
     {"runtime_config": {"network_config": {"pod_cidr": "a,b"}}}, 10, {}, None),
    ("run_sandbox", [POD, "h"], "RunPodSandbox", {"config": POD, "runtime_handler": "h"}, 120,
     S, "s"),
    ("list_sandboxes", [], "ListPodSandbox", {}, 10, {"items": [{"id": "s"}]}, ["s"]),
    ("stop_sandbox", ["s"], "StopPodSandbox", S, 120, {}, None),
    ("remove_sandbox", ["s"], "RemovePodSandbox", S, 120, {}, None),
    ("image", [IMAGE], "ImageStatus", {"image": IMAGE}, 10, {}, None),
    ("image", [IMAGE], "ImageStatus", {"image": IMAGE}, 10, {"image": {}}, cri.Image()),
    ("conditions", [], "Status", {"verbose": True}, 10,
     {"status": {"conditions": [{"type": "RuntimeReady"},
                                {"type": "NetworkReady", "status": True}]}},
     RuntimeConditions(False, True, ": ", {}, [])),
    ("images", [], "ListImages", {}, 10, {"images": [{}]}, [cri.Image()]),
    ("remove_image", ["i"], "RemoveImage", {"image": IMAGE}, 120, {}, None),
    ("image_directory", [], "ImageFsInfo", {}, 120, {}, ""),
    ("pull_image", [IMAGE, Credentials(**LOGIN), POD], "PullImage",
     {"image": IMAGE, "auth": LOGIN, "sandbox_config": POD}, None, {}, None),
    ("create_container", ["s", {"tty": True}, POD], "CreateContainer",
     S | {"config": {"tty": True}, "sandbox_config": POD}, 120, C, "c"),
    ("start_container", ["c"], "StartContainer", C, 120, {}, None),
    ("never_started", ["c"], "ContainerStatus", C, 10, {}, True),
    ("foreign_ports", ["c"], "ContainerStatus", C | {"verbose": True}, 10, {}, []),
    ("foreign_ports", ["c"], "ContainerStatus", C | {"verbose": True}, 10,
     {"info": {"foreignPorts": "[80]"}}, [80]),
    ("stop_container", ["c", 2.25], "StopContainer", C | {"timeout": 3}, 17.25, {}, None),
    ("update_container", ["c", SHARES], "UpdateContainerResources", C | {"linux": SHARES}, 10,
     {}, None),
    ("remove_container", ["c"], "RemoveContainer", C, 120, {}, None),
    ("reopen_log", ["c"], "ReopenContainerLog", C, 10, {}, None),
    ("execute", ["c", ["a"], 0.25], "ExecSync", C | {"cmd": ["a"], "timeout": 1}, 15.25,
     {"exit_code": 3, "stdout": b"o", "stderr": b"e"}, (3, b"oe")),
    ("execute", ["c", [], 0], "ExecSync", C, None, {}, (0, b"")),
    ("exec_url", ["c", ["a"], StreamsWanted(**STREAMS)], "Exec", C | STREAMS | {"cmd": ["a"]}, 10,
     URL, "u"),
    ("attach_url", ["c", StreamsWanted(**STREAMS)], "Attach", C | STREAMS, 10, URL, "u"),
    ("port_forward_url", ["s", [80]], "PortForward", S | {"port": [80]}, 10, URL, "u"),
    ("pod_stats", [{"a": "b"}], "ListContainerStats", {"filter": {"label_selector": {"a": "b"}}},
     10, {}, []),
    ("metrics", [], "ListMetricDescriptors", {}, 10,
     {"descriptors": [{}]}, ([cri.MetricDescriptor()], [])),
    ("metrics", [], "ListPodSandboxMetrics", {}, 10,
     {"pod_metrics": [{}]}, ([], [cri.PodSandboxMetrics()])),
    ("states", [], "ListPodSandbox", {}, 10, {"items": [{"id": "s", "state": 1}]}, {("s", "s", 1)}),
    ("states", [], "ListContainers", {}, 10, {"containers": [S | {"id": "c"}]}, {("s", "c", 0)}),
    *(("snapshot", ["s"], method, request, 10,
       {}, Snapshot("", "", "", Sandbox("", 0, True), (), 7 * 10**9))
      for method, request in (("PodSandboxStatus", S), ("ListContainers", {"filter": S}))),
]
# fmt: on


def connect() -> tuple[Wire, RuntimeClient]:
    """Return a runtime whose responses are empty, and its client."""
    wire = Wire()
    for name in dir(cri):
        if name.endswith("Response"):
            wire.answers[name.removesuffix("Response")] = getattr(cri, name)()
    return wire, RuntimeClient(channel_to(wire), lambda: 7.0)


@pytest.mark.parametrize("row", CALLS, ids=lambda row: row[0])
@in_virtual_time
async def test_a_call(row) -> None:
    name, arguments, method, request, deadline, response, result = row
    wire, client = connect()
    wire.answers[method] = getattr(cri, f"{method}Response")(**response)
    assert await getattr(client, name)(*arguments) == result
    assert wire.requests(method) == [getattr(cri, f"{method}Request")(**request)]

    wire.answers[method], wire.delays[method] = UNAVAILABLE, 9999
    with pytest.raises(RuntimeCallError, match="Deadline" if deadline else "broken") as caught:
        await getattr(client, name)(*arguments)
    assert (caught.value.call, now()) == (method, deadline or 9999)


@in_virtual_time
async def test_a_runtime_need_not_implement_the_optional_calls() -> None:
    wire, client = connect()
    optional = ["UpdateRuntimeConfig", "UpdatePodSandboxResources", "ListPodSandboxStats"]
    wire.answers |= dict.fromkeys(optional, grpc.StatusCode.UNIMPLEMENTED)
    await client.set_pod_cidrs([])
    await client.set_pod_cidrs(["a"])
    await client.update_sandbox("s", SHARES)
    await client.pod_stats({"a": "b"})
    assert [request for *_, request in wire.calls[1:3]] == [
        cri.UpdatePodSandboxResourcesRequest(**S, resources=SHARES),
        cri.ListPodSandboxStatsRequest(filter={"label_selector": {"a": "b"}}),
    ]


SAME = {"id": "c", "exit_code": 4, "image_ref": "ref", "image_id": "id", "reason": "r"}
SAME |= {"message": "m", "log_path": "/l"}
FULL = cri.ContainerStatus(
    **SAME,
    metadata={"name": "app", "attempt": 2},
    state=cri.CONTAINER_EXITED,
    created_at=10**9,
    started_at=2 * 10**9,
    finished_at=3 * 10**9,
    image={"image": "long", "user_specified_image": "short"},
    mounts=[{"image": IMAGE}, {"container_path": "/r", "recursive_read_only": True}],
    stop_signal=cri.SIGINT,
    user={"linux": {"uid": 1, "gid": 2, "supplemental_groups": [3]}},
    resources={"linux": {"cpu_shares": 2, "cpu_quota": -1, "memory_limit_in_bytes": -1}},
    annotations={
        "io.kubernetes.container.hash": "h",
        "io.kubernetes.pod.terminationGracePeriod": "0",
        "podling.io/stop": "{}",
        "podling.io/memory-request": "6",
    },
)


@pytest.mark.parametrize("timestamp", [0, 5])
@in_virtual_time
async def test_a_snapshot_has_every_field_with_or_without_inline_containers(timestamp) -> None:
    wire, client = connect()
    statuses = {
        "c": FULL,
        "d": cri.ContainerStatus(id="d", image=IMAGE, state=cri.CONTAINER_UNKNOWN),
    }
    sandbox = cri.PodSandboxStatus(
        id="s",
        metadata={"uid": "u", "namespace": "n", "name": "p", "attempt": 1},
        state=cri.SANDBOX_NOTREADY,
        created_at=10**9,
        network={"ip": "a", "additional_ips": [{"ip": "b"}]},
        runtime_handler="h",
    )
    inline = statuses.values() if timestamp else ()
    wire.answers |= {
        "PodSandboxStatus": cri.PodSandboxStatusResponse(
            status=sandbox, timestamp=timestamp, containers_statuses=inline
        ),
        "ListContainers": cri.ListContainersResponse(containers=[{"id": "c"}, {"id": "d"}]),
        "ContainerStatus": lambda r: cri.ContainerStatusResponse(status=statuses[r.container_id]),
    }
    bare = Container("d", "", "s", 0, ContainerState.UNKNOWN, image="i")
    whole = replace(
        bare,
        **SAME,
        name="app",
        attempt=2,
        state=ContainerState.EXITED,
        created_at=1,
        started_at=2,
        finished_at=3,
        image="short",
        mounted_images=("i",),
        recursive_read_only=("/r",),
        has_stop_signal=True,
        spec_hash="h",
        grace_period=0,
        stop_record="{}",
        resources=LinuxResources(2, 0, 0),
        user={"linux": {"uid": 1, "gid": 2, "supplementalGroups": [3]}},
    )
    found = await client.snapshot("s")
    assert found == Snapshot(
        "u",
        "n",
        "p",
        Sandbox("s", 1, False, 1, ("a", "b"), "h"),
        (whole, bare),
        timestamp or 7 * 10**9,
    )
    assert found.containers[0].resources.memory_request == 6


@in_virtual_time
async def test_each_expensive_kind_of_call_takes_its_own_turns() -> None:
    wire, client = connect()
    methods = ["RunPodSandbox", "StopPodSandbox", "RemovePodSandbox", "StartContainer"]
    wire.delays |= dict.fromkeys(methods, 100)
    rows = [row for row in CALLS if row[2] in methods] * 9
    await asyncio.gather(*(getattr(client, row[0])(*row[1]) for row in rows))
    assert [wire.times(method) for method in methods] == [[0] * 8 + [100]] * 4


@in_virtual_time
async def test_optional_and_inner_calls_have_deadlines_too() -> None:
    wire, client = connect()
    methods = "UpdatePodSandboxResources", "ListPodSandboxStats", "ContainerStatus"
    wire.delays |= dict.fromkeys(methods, 9999)
    wire.answers["ListContainers"] = cri.ListContainersResponse(containers=[{}])
    await client.update_sandbox("s", SHARES)
    await client.pod_stats({})
    with pytest.raises(RuntimeCallError) as caught:
        await client.snapshot("s")
    assert (caught.value.call, now()) == ("ContainerStatus", 30)


@in_virtual_time
async def test_a_failure_without_a_message_is_named_by_its_code() -> None:
    silent = SimpleNamespace(GetContainerEvents=lambda _, context: context.abort(UNAVAILABLE, ""))
    with pytest.raises(RuntimeCallError, match=r"^UNAVAILABLE$"):
        await anext(RuntimeClient(channel_to(silent), now).events(lambda: None))


async def test_a_runtime_may_start_late_and_send_much_output(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)  # The whole path may be too long for a socket's address.
    output = bytes(5 << 20)

    class Runtime(api_pb2_grpc.RuntimeServiceServicer):
        async def Version(self, request, context):
            return cri.VersionResponse(runtime_name="late")

        async def ExecSync(self, request, context):
            return cri.ExecSyncResponse(stdout=output)

        async def GetContainerEvents(self, request, context):
            yield cri.ContainerEventResponse(pod_sandbox_status={"id": "s"})

    async def events():
        return [each.snapshot.sandbox.id async for each in client.events(lambda: None)]

    async def start_late():
        for _ in range(2):
            with pytest.raises(RuntimeCallError):
                await client.images()
        api_pb2_grpc.add_RuntimeServiceServicer_to_server(Runtime(), server)
        server.add_insecure_port("unix:late")
        await server.start()

    client = RuntimeClient("late", now, call_timeout=600)
    server = grpc.aio.server()
    try:
        found = await asyncio.gather(client.version(), events(), start_late())
        assert found == [("late", ""), ["s"], None]
        assert await client.execute("c", [], 0) == (0, output)
    finally:
        await client.close()
        await server.stop(None)
    with pytest.raises(grpc.aio.UsageError):
        await client.images()
