"""The shim's answers to calls that start no process, with its server in the test's own process."""

import asyncio
import contextlib
import os
import socket

import pytest

from podling.node.runtime.shim import protocol
from podling.node.runtime.shim.isolation.capabilities import Capabilities
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.node.runtime.shim.protocol import Bind, ExecSpec, ShimError
from podling.node.runtime.shim.server import ShimServer
from podling.node.runtime.shim.shim import Shim, ShimLimits
from podling.node.runtime.shim.sockets.pod_cuts import PodCuts
from podling.node.runtime.shim.sockets.trial import Redirection
from tests.node.runtime.launched import Watcher, spec

NOW = 1_700_000_000
BARE = Capabilities("none", "switched off", Redirection("none", "no seccomp"))
UNMOUNTABLE = spec("true", binds=(Bind("/etc", "/etc/."), Bind("/etc", "/usr")))


@contextlib.asynccontextmanager
async def serving(folder, **limits):
    files = ProcessFiles(folder)
    files.prepare()
    server = ShimServer(folder / "shim.sock", BARE.to_json())
    shim = Shim(
        ShimLimits(**limits), files, "marker", BARE, lambda: NOW, server.tell_ended, NodeFiles(),
        PodCuts(),
    )  # fmt: skip
    await server.start(shim)
    watcher = Watcher(folder / "shim.sock")
    try:
        await watcher.client.start(30)
        yield watcher
    finally:
        await watcher.stop()
        await server.stop()


@pytest.fixture
async def watcher(folder):
    async with serving(folder) as watcher:
        yield watcher


async def refusal(call):
    with pytest.raises(ShimError) as caught:
        await call
    return f"{caught.value.code}: {caught.value}"


@pytest.fixture
async def connection(folder, watcher):
    """Both ends of a new connection, after the shim's greeting."""
    reader, writer = await asyncio.open_unix_connection(folder / "shim.sock")
    assert (await receive(reader))["shim"] == protocol.VERSION
    yield reader, writer
    writer.close()


async def receive(reader):
    size = protocol.body_size(await reader.readexactly(protocol.HEADER_SIZE))
    return protocol.decode(await reader.readexactly(size))


async def test_its_socket_is_private_replaces_a_stale_one_and_goes_with_it(folder):
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind(str(folder / "shim.sock"))
    async with serving(folder):
        assert (folder / "shim.sock").stat().st_mode & 0o777 == 0o600
    assert not (folder / "shim.sock").exists()


async def test_a_socket_path_that_is_too_long_is_named(folder):
    with pytest.raises(OSError, match=r"shim\.sock is longer than 107 bytes"):
        async with serving(folder / ("x" * (107 - len(f"{folder}/shim.sock")))):
            pass


async def test_it_tells_its_clients_what_it_can_do(watcher):
    """A client leaves out the fields that a shim does not announce."""
    announced = watcher.client.capabilities
    assert {announced[name] for name in protocol.LATER_FEATURES} == {"true"}
    assert (announced["mount_namespace"], announced["socket_access"]) == ("none", "none")
    reasons = announced["mount_namespace_reason"], announced["socket_access_reason"]
    assert reasons == ("switched off", "no seccomp")
    assert (announced["redirects_sockets"], announced["uid"]) == ("", str(os.geteuid()))
    assert announced["propagation"] in ("shared", "private")


@pytest.mark.parametrize(
    ("wanted", "expected"),
    [
        (UNMOUNTABLE, 'start_failed: cannot mount /etc at /usr: isolation level "process"'),
        (spec("true", binds=(Bind("/gone", "/gone"),)), "start_failed: cannot mount /gone at"),
        (spec("true", log_path="/dev/null/0.log"), "start_failed: cannot write the log"),
        (spec("true", sandbox="gone"), "not_found: no sandbox gone"),
        (spec("true", sandbox="s", pid_target="gone"), "not_found: no process gone"),
    ],
)
async def test_a_refused_start_is_an_ended_process_that_says_why(folder, watcher, wanted, expected):
    said = await refusal(watcher.client.start_process("c-1", wanted))
    assert said.startswith(expected)
    record = await watcher.ended("c-1")
    assert (record.exit_code, record.message, record.ran) == (128, said.partition(": ")[2], False)
    assert (record.pid, record.started_at, record.finished_at) == (0, NOW * 10**9, NOW * 10**9)
    assert ProcessFiles(folder).load() == [record]


async def test_an_ended_process_is_known_to_every_client_until_it_is_forgotten(folder, watcher):
    client = watcher.client
    await refusal(client.start_process("c1", UNMOUNTABLE))
    late = Watcher(folder / "shim.sock")
    await late.client.start(30)
    await late.stop()
    assert late.known == watcher.known == {"c1": await client.stop_process("c1", 15, 30)}
    assert (await refusal(client.start_process("c1", UNMOUNTABLE))).startswith("exists: ")

    async def refusals():
        command = ExecSpec(("true",), {}, "/")
        calls = [client.exec("c1", command), client.resize("c1", 1, 1), client.reopen_log("c1")]
        streams = [os.open(os.devnull, os.O_RDWR) for _ in range(3)]
        calls.append(client.attach("c1", *streams, types=False))
        return {await refusal(call) for call in calls}

    assert await refusals() == {"not_running: container c1 is not running"}
    for _ in range(2):
        await client.forget("c1")
    assert await refusals() == {"not_found: no process c1"}
    assert await refusal(client.stop_process("c1", 15, 30)) == "not_found: no process c1"
    assert ProcessFiles(folder).load() == []


async def test_the_streams_of_a_refused_command_are_closed(watcher):
    ours, theirs = socket.socketpair()
    reader, writer = await asyncio.open_unix_connection(sock=ours)
    stream = theirs.detach()
    await refusal(watcher.client.exec_on("c1", ExecSpec(("true",), {}, "/"), *[stream] * 3))
    async with asyncio.timeout(30):
        assert await reader.read() == b""
    writer.close()


@pytest.mark.parametrize(("name", "argv"), [("../c1", ["true"]), ("", ["true"]), ("c1", [])])
async def test_a_process_needs_a_command_and_an_id_that_is_no_path(folder, watcher, name, argv):
    wanted = spec(*argv, binds=UNMOUNTABLE.binds)
    assert (await refusal(watcher.client.start_process(name, wanted))).startswith("invalid: ")
    assert not list(folder.rglob("*.json"))


async def test_a_full_node_refuses_a_start_without_counting_it_as_a_run(folder):
    async with serving(folder, processes=0) as watcher:
        said = await refusal(watcher.client.start_process("c1", UNMOUNTABLE))
        assert (said, watcher.known) == ("internal: this node already runs 0 processes", {})


async def test_a_malformed_call_is_refused_and_the_connection_goes_on(watcher, connection):
    reader, writer = connection
    await refusal(watcher.client.start_process("c1", UNMOUNTABLE))  # This client does not watch.
    for number, call in enumerate(({"do": "forget"}, {"do": "start", "id": "c2", "spec": {}})):
        writer.write(protocol.encode({"call": number, **call}))
        answer = await receive(reader)
        assert (answer["call"], answer["error"]["code"]) == (number, "invalid")
    for call in ({"do": "cancel", "cancelled": 99}, {"do": "delete_sandbox", "id": "gone"}):
        writer.write(protocol.encode({"call": 7, **call}))
        assert await receive(reader) == {"call": 7, "result": {}}


@pytest.mark.parametrize("message", [{"call": 1, "do": "fly"}, {"do": "watch"}])
async def test_a_client_that_breaks_the_protocol_is_cut_off_alone(watcher, connection, message):
    reader, writer = connection
    writer.write(protocol.encode(message))
    async with asyncio.timeout(30):
        assert await reader.read() == b""
    assert await refusal(watcher.client.reopen_log("c1")) == "not_found: no process c1"
