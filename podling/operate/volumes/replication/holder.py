"""The connections to the machine that stores a copy. They raise HolderError."""

import contextlib
import http.client
import io
import socket
from collections.abc import Callable, Iterator

import msgspec

from podling.cluster.clients.agent_connection import AgentConnection
from podling.cluster.identity import tls
from podling.cluster.layout import Layout
from podling.cluster.machines.roster import Machine
from podling.cluster.state.cluster_file import AGENT
from podling.controlplane.controllers.storage.copies.disks import HolderError
from podling.operate.volumes import changes
from podling.operate.volumes.changes import Commit, Known, Put
from podling.operate.volumes.replication.messages import SILENCE_SECONDS, Reply


class RemoteHolder:
    """The holder's side of the transfer that a ticket's token allows."""

    def __init__(self, layout: Layout, machine: Machine, token: str) -> None:
        self._name, self._path = machine.name, f"/v1/copies/{token}"
        context = tls.client_context(layout, AGENT)
        self._connection = AgentConnection(
            machine.address, context, SILENCE_SECONDS, SILENCE_SECONDS
        )

    def describe(self) -> Iterator[Known | Put | Commit]:
        with self._blaming(), contextlib.closing(self._connection):
            self._connection.request("GET", self._path)
            with self._connection.getresponse() as response:
                _check(response)
                yield from changes.decode_description(io.BufferedReader(response, 1 << 18).read)

    @contextlib.contextmanager
    def connected(self) -> Iterator[Callable[[bytes], None]]:
        """Open the upload, and yield a function that sends bytes.

        When the block ends, the machine has received them all.
        """
        connection = self._connection

        def send(data: bytes) -> None:
            with self._blaming():
                connection.send(b"%x\r\n%s\r\n" % (len(data), data))

        with contextlib.closing(connection):
            with self._blaming():
                connection.putrequest("PUT", self._path)
                connection.putheader("Transfer-Encoding", "chunked")
                connection.endheaders()
                # A few small messages would otherwise be retried for a quarter of an hour.
                limit = int(2 * SILENCE_SECONDS * 1000)
                connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, limit)
            yield send
            send(b"")
            with self._blaming(), connection.getresponse() as response:
                _check(response)

    def interrupt(self) -> None:
        """Make a call in another thread fail instead of waiting for the machine."""
        if (connected := self._connection.sock) is not None:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)

    @contextlib.contextmanager
    def _blaming(self) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError, http.client.HTTPException) as error:
            why = getattr(error, "strerror", "") or str(error)
            raise HolderError(f"cannot send the copy to machine {self._name}: {why}") from None


def _check(response: http.client.HTTPResponse) -> None:
    if response.status != http.client.OK:
        raise OSError(msgspec.json.decode(response.read(4096), type=Reply[None]).message)
