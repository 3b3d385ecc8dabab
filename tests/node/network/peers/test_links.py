"""A node's end of the link, against a peer that the test speaks for."""

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from random import Random

import pytest

from podling.aiokit.addresses import listen
from podling.aiokit.clock import system_wall_clock
from podling.aiokit.ids import random_uuid
from podling.cluster.identity.certificates import Authority, Subject
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.node.listen_records import ListenRecords
from podling.node.network.firewall import PEER_NETWORK_PORT
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.peers import frames
from podling.node.network.peers.frames import Type
from podling.node.network.peers.link import LISTENERS_MAX
from podling.node.network.peers.links import Links, pod_listeners
from podling.node.network.peers.peer_network import Peer, plan_peers
from podling.node.network.peers.streams import WINDOW
from podling.node.network.peers.tls_link import NodeCredentials
from podling.simulate.api_server import MemoryApiServer

PEER = Peer("a", IPv4Address("127.0.0.11"), IPv4Network("127.9.65.0/24"))
OWN = Peer("b", IPv4Address("127.0.0.12"), IPv4Network("127.9.66.0/24"))
CALLER, SERVER = ("127.9.65.7", 1234), ("127.9.66.2", 8080)
ENDED = (asyncio.IncompleteReadError, OSError)


def credentials(
    folder: Path, node: str, signer: str = "ca", uid: str = "member"
) -> NodeCredentials:
    files = folder / f"{signer}.crt", folder / f"{signer}.key"
    authority = Authority.load_or_create(signer, *files, system_wall_clock, "")
    made = NodeCredentials(folder / f"{node}.crt", folder / f"{node}.key", folder / "ca.crt")
    subject = Subject(f"system:node:{node}", ["system:nodes", uid], [str(OWN.address)])
    authority.issue_unless_good(subject, made.certificate, made.key)
    return made


class Caller:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    def send(self, kind: int, stream: int, payload: bytes = b"") -> None:
        self._writer.write(frames.HEADER.pack(kind, stream, len(payload)) + payload)

    async def receive(self) -> tuple[int, int, bytes]:
        while True:
            kind, stream, length = frames.HEADER.unpack(await self._reader.readexactly(9))
            if kind != Type.PING:
                return kind, stream, await self._reader.readexactly(length)
            self.send(Type.PING, 0)


@contextlib.asynccontextmanager
async def calling(identity: NodeCredentials) -> AsyncIterator[Caller]:
    """Once the node has announced its pod's server."""
    context, source = identity.context(server=False), (str(PEER.address), 0)
    streams = await asyncio.open_connection(
        str(OWN.address), PEER_NETWORK_PORT, ssl=context, local_addr=source
    )
    try:
        async with asyncio.timeout(60):
            caller = Caller(*streams)
            assert (await caller.receive())[2] == frames.pack_listeners([(*SERVER, "TCP")])
            yield caller
    except TimeoutError:
        pytest.fail("timed out")
    finally:
        streams[1].transport.abort()


@pytest.fixture
async def server(machine: Namespace, tmp_path: Path) -> AsyncIterator[socket.socket]:
    """Of a pod on the node."""
    async with MemoryApiServer(system_wall_clock, random_uuid) as api:
        informers = InformerFactory(Client(api, user_agent="test"), Random(0))
        links = Links(
            credentials(tmp_path, OWN.name)._replace(revoked_groups={"removed"}),
            informers,
            ListenRecords(tmp_path),
        )
        await links.start(OWN, lambda _, text: pytest.fail(text))
        links.set_peers([PEER])
        with listen(*SERVER, "TCP") as listener:
            yield listener
        await links.stop()


@pytest.mark.parametrize("identity", [("c", "ca"), ("a", "another-ca"), ("a", "ca", "removed")])
async def test_only_the_node_of_that_address_is_admitted(
    server: socket.socket, tmp_path: Path, identity: tuple[str, ...]
) -> None:
    with pytest.raises(ENDED):
        async with calling(credentials(tmp_path, *identity)):
            pass


@pytest.mark.parametrize(
    ("kind", "payload"),
    [
        (Type.OPEN, frames.pack_ends(("127.9.67.7", 1), SERVER)),
        (Type.DATAGRAM, frames.pack_ends(("127.0.0.1", 1), SERVER)),
        (Type.LISTENERS, frames.pack_listeners([("127.0.0.1", 5432, "TCP")])),
        (Type.OPEN, b"short"),
        pytest.param(
            Type.LISTENERS,
            frames.pack_listeners((CALLER[0], n + 1, "TCP") for n in range(LISTENERS_MAX + 1)),
            id="too many listeners",
        ),
    ],
)
async def test_a_peer_that_speaks_for_others_loses_its_link(
    server: socket.socket, tmp_path: Path, kind: Type, payload: bytes
) -> None:
    async with calling(credentials(tmp_path, PEER.name)) as peer:
        peer.send(kind, 1, payload)
        with pytest.raises(ENDED):
            await peer.receive()


async def test_a_peer_reaches_no_server_of_the_machine(
    server: socket.socket, tmp_path: Path
) -> None:
    with socket.create_server(("", 22)):
        async with calling(credentials(tmp_path, PEER.name)) as peer:
            for number, address in ((1, "127.0.0.1"), (3, SERVER[0])):
                peer.send(Type.OPEN, number, frames.pack_ends(CALLER, (address, 22)))
                assert await peer.receive() == (Type.RESET, number, b"")


async def test_a_stream_without_credit_waits_alone(server: socket.socket, tmp_path: Path) -> None:
    loop = asyncio.get_running_loop()
    async with calling(credentials(tmp_path, PEER.name)) as peer:
        peer.send(Type.OPEN, 1, frames.pack_ends(CALLER, SERVER))
        stalled, source = await loop.sock_accept(server)
        assert source[0] == CALLER[0]
        with stalled:
            await loop.sock_sendall(stalled, bytes(WINDOW))
            received = 0
            while received < WINDOW:
                received += len((await peer.receive())[2])
            stalled.send(b"later")
            peer.send(Type.OPEN, 3, frames.pack_ends(CALLER, SERVER))
            (await loop.sock_accept(server))[0].close()
            assert await peer.receive() == (Type.END, 3, b"")
            peer.send(Type.CREDIT, 1, (100).to_bytes(4))
            assert await peer.receive() == (Type.DATA, 1, b"later")


@pytest.mark.slow
async def test_credit_does_not_fill_memory_while_the_peer_does_not_read(
    server: socket.socket, tmp_path: Path
) -> None:
    async with calling(credentials(tmp_path, PEER.name)) as peer:
        peer.send(Type.OPEN, 1, frames.pack_ends(CALLER, SERVER))
        peer.send(Type.CREDIT, 1, (1 << 31).to_bytes(4))
        with (await asyncio.get_running_loop().sock_accept(server))[0] as pod:
            sent, chunk = 0, bytes(1 << 18)
            for _ in range(1000):
                with contextlib.suppress(BlockingIOError):
                    sent += pod.send(chunk)
                peer.send(Type.PING, 0)
                await asyncio.sleep(0)
            assert sent < 128 << 20
            while sent:
                sent -= len((await peer.receive())[2])


async def test_a_new_port_is_announced_before_data_that_may_name_it(
    server: socket.socket, tmp_path: Path
) -> None:
    async with calling(credentials(tmp_path, PEER.name)) as peer:
        peer.send(Type.OPEN, 1, frames.pack_ends(CALLER, SERVER))
        pod, _ = await asyncio.get_running_loop().sock_accept(server)
        with pod, socket.create_server(("", 0)) as passive:
            port = passive.getsockname()[1]
            ListenRecords(tmp_path).add(SERVER[0], os.fstat(passive.fileno()).st_ino, port)
            pod.send(b"call me")
            assert frames.pack_listeners([(SERVER[0], port, "TCP")]) in (await peer.receive())[2]


def test_a_server_on_all_addresses_is_announced_only_as_an_endpoint() -> None:
    sockets = {("0.0.0.0", 8080, "TCP"), ("0.0.0.0", 22, "TCP")}
    endpoints = [(*SERVER, "TCP"), (*SERVER, "UDP"), (CALLER[0], 8080, "TCP")]
    assert pod_listeners(OWN.pods, sockets, endpoints) == {(*SERVER, "TCP")}


def test_a_node_whose_pod_range_overlaps_is_no_peer() -> None:
    twin = Peer("c", IPv4Address("127.0.0.13"), IPv4Network("127.9.66.0/23"))
    peers, (problem,) = plan_peers(OWN, [twin, PEER])
    assert peers == [PEER]
    assert "overlaps that of b" in problem


def test_a_node_cannot_take_the_pod_range_of_an_older_one() -> None:
    owner = PEER._replace(name="z", created="2026-01-01T00:00:00Z")
    assert plan_peers(OWN, [PEER._replace(created="2026-01-02T00:00:00Z"), owner])[0] == [owner]
