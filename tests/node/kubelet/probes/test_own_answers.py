"""Where pods share the machine's ports, a probe succeeds only if its own pod has answered."""

import os
import socket

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.inprocess_channel import channel_to
from podling.node.kubelet.cri.runtime_client import RuntimeClient
from podling.node.kubelet.probes.prober import Answer, Prober, Target
from podling.node.listen_records import ListenRecords
from tests.node.kubelet.virtual_node import UNAVAILABLE, Wire, clock

YES, NO = Answer(True, "yes"), Answer(False, "no")


@pytest.mark.parametrize("kind", ["httpGet", "tcpSocket", "grpc", "named", "declared"])
async def test_an_answer_of_another_program_is_a_failure(kind) -> None:
    wire = Wire()
    prober = Prober(RuntimeClient(channel_to(wire), clock))
    with socket.create_server(("", 0)) as server:
        port = server.getsockname()[1]
        commands = {"named": ["nc", "localhost", str(port)], "declared": ["localhost:65536"]}
        probe = (
            {"exec": {"command": commands[kind]}} if kind in commands else {kind: {"port": port}}
        )
        target = Target(
            "c", {"ports": [{"containerPort": port}]} if kind == "declared" else {}, "127.0.0.1"
        )
        foreign = f"another pod or a program of the machine answers on port {port}"
        for response, expected in (
            (cri.ContainerStatusResponse(), YES),
            (
                cri.ContainerStatusResponse(info={"foreignPorts": f"[1, {port}]"}),
                Answer(False, foreign),
            ),
            (UNAVAILABLE, Answer(False, "broken", errored=True)),
        ):
            wire.answers["ContainerStatus"] = response
            assert await prober.if_own(YES, probe, target) == expected
            assert await prober.if_own(NO, probe, target) == NO
            assert await prober.if_own(YES, {"httpGet": {"host": "h", "port": port}}, target) == YES
    assert [each.container_id for each in wire.requests("ContainerStatus")] == ["c"] * 3


async def test_a_server_that_asked_for_localhost_is_not_portable(tmp_path) -> None:
    records, wire = ListenRecords(tmp_path), Wire()
    wire.answers["ContainerStatus"] = cri.ContainerStatusResponse()
    prober, target = (
        Prober(RuntimeClient(channel_to(wire), clock), records),
        Target("c", {}, "127.0.0.1"),
    )
    with socket.create_server(("127.0.0.1", 0)) as server:
        port, inode = server.getsockname()[1], os.fstat(server.fileno()).st_ino
        for recorded, text in (
            (0, ""),
            (inode + 1, ""),
            (inode, f"port {port} listens only on localhost"),
        ):
            records.add_on_localhost("127.0.0.1", port, recorded)
            assert await prober.if_own(YES, {"tcpSocket": {"port": port}}, target) == Answer(
                True, "yes", unportable=text
            )
        assert await prober.if_own(YES, {"exec": {"command": [f"localhost:{port}"]}}, target) == YES


async def test_a_command_is_trusted_while_one_port_that_it_may_call_is_its_pod_s() -> None:
    wire = Wire()
    prober = Prober(RuntimeClient(channel_to(wire), clock))
    with socket.create_server(("", 0)) as a, socket.create_server(("", 0)) as b:
        low, high = sorted(each.getsockname()[1] for each in (a, b))
        both = [f"http://127.0.0.1:{high}/", "localhost", "-p", str(low)]
        stranger = Answer(False, f"another pod or a program of the machine answers on port {low}")
        for command, foreign, expected in (
            (both, [low], YES),
            (both, [low, high], stranger),
            (None, [low], YES),
        ):
            wire.answers["ContainerStatus"] = cri.ContainerStatusResponse(
                info={"foreignPorts": str(foreign)}
            )
            assert (
                await prober.if_own(
                    YES, {"exec": {"command": command}}, Target("c", {}, "127.0.0.1")
                )
                == expected
            )
