"""A machine's own servers, which listen on all addresses and note their callers.

They run in a thread of this process, and only their sockets are in the machine's namespace.
"""

import contextlib
import ctypes
import itertools
import selectors
import socket
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

PORTS = (22, 53, 80, 443, 5432, 8080)
PROTOCOLS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
IP_PKTINFO = 8


class Call(NamedTuple):
    protocol: str
    caller: str
    address: str
    port: int

    def __repr__(self) -> str:
        return f"{self.protocol} from {self.caller} to {self.address} port {self.port}"


class Servers:
    """Each answers with `name`: in a datagram, or in an HTTP response that needs no request."""

    def __init__(self, name: str = "machine", ports: Sequence[int] = PORTS) -> None:
        self._answer = f"{name}\n".encode()
        self._ports = ports
        self._calls: list[Call] = []
        self._running = contextlib.ExitStack()

    @contextlib.contextmanager
    def beside(self, pid: int) -> Iterator[None]:
        """Serve in the network namespace of that process."""
        with open(f"/proc/{pid}/ns/net") as self._namespace, self._running:
            self.start()
            yield

    def start(self) -> None:
        """Listen again. If a port is taken, raise an OSError that names it, and stay stopped."""
        with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
            selector = stack.enter_context(selectors.DefaultSelector())
            stack.callback(_close_all, selector)
            pool.submit(self._listen, selector).result()
            stopper, stopped = socket.socketpair()
            selector.register(stopped, selectors.EVENT_READ)
            thread = threading.Thread(target=_serve, args=[selector])
            thread.start()
            stack.callback(thread.join)
            stack.enter_context(stopper)
            self._running.push(stack.pop_all())

    def stop(self) -> None:
        self._running.close()

    def take_calls(self) -> list[Call]:
        """Return the calls that have not been taken yet. Each is noted before it is answered."""
        return [self._calls.pop(0) for _ in range(len(self._calls))]

    def _listen(self, selector):
        if ctypes.CDLL(None).setns(self._namespace.fileno(), 0):
            raise OSError("cannot enter the network namespace of the servers")
        families = socket.AF_INET, socket.AF_INET6
        for family, protocol, port in itertools.product(families, PROTOCOLS, self._ports):
            server = socket.socket(family, PROTOCOLS[protocol] | socket.SOCK_NONBLOCK)
            handler = self._accept if protocol == "tcp" else self._reply
            selector.register(server, selectors.EVENT_READ, handler)
            try:
                _bind(server, port)
            except OSError as error:
                raise OSError(f"cannot listen on {protocol} port {port}: {error}") from None

    def _accept(self, selector, server):
        connection, caller = server.accept()
        self._calls.append(Call("tcp", caller[0], *connection.getsockname()[:2]))
        selector.register(connection, selectors.EVENT_READ, _drain)
        connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + self._answer)
        connection.shutdown(socket.SHUT_WR)

    def _reply(self, _selector, server):
        _, ancillary, _, caller = server.recvmsg(1, 64)
        ((level, kind, info),) = ancillary
        if server.family == socket.AF_INET:
            called, info = info[8:], bytes(4) + info[4:]  # The routes choose the interface.
        else:
            called = info[:16]
        address = socket.inet_ntop(server.family, called)
        self._calls.append(Call("udp", caller[0], address, server.getsockname()[1]))
        # A connected client accepts an answer only from the address that it has called.
        server.sendmsg([self._answer], [(level, kind, info)], 0, caller)


def _bind(server, port):
    if server.family == socket.AF_INET6:
        server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    else:
        server.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    is_tcp = server.type == socket.SOCK_STREAM
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, is_tcp)
    server.bind(("", port))
    if is_tcp:
        server.listen()


def _serve(selector):
    while True:
        for key, _ in selector.select():
            if key.data is None:
                return
            with contextlib.suppress(OSError):  # The caller has gone.
                key.data(selector, key.fileobj)


def _drain(selector, connection):
    """Closing with an unread request would reset the connection, and lose the answer."""
    if not connection.recv(65536):
        selector.unregister(connection)
        connection.close()


def _close_all(selector):
    for key in selector.get_map().values():
        key.fileobj.close()
