"""The listening sockets that the fork server holds for other processes.

The kernel accepts connections on a listening socket even if no process is there to serve them. So
each of these listens only while such a process is alive: a client is then refused at once instead
of waiting for its timeout.
"""

import os
import socket

from podling.aiokit.addresses import BACKLOG, listen


class ApiListener:
    """The listening socket that all API servers inherit. It can refuse connections for a while.

    Meanwhile it stays bound, so no other program can take its address. This works only if it was
    bound to a specific port, not to port 0. Where a socket cannot stop listening, as on macOS, it
    is replaced by an unbound one instead.
    """

    def __init__(self, listener: socket.socket) -> None:
        self._socket = listener
        self._address = listener.getsockname()
        self._open = True

    def fileno(self) -> int:
        return self._socket.fileno()

    def set_open(self, wanted: bool) -> None:
        """Have the kernel accept connections, or refuse them."""
        if wanted == self._open:
            return
        # Without SO_REUSEADDR no other socket can take the address while this one is closed.
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, wanted)
        if wanted:
            if not self._socket.getsockname()[1]:
                self._socket.bind(self._address)
            self._socket.listen(BACKLOG)
        else:
            self._stop_listening()
        self._open = wanted

    def _stop_listening(self) -> None:
        try:
            # Linux: back to being bound only, for all processes that have this socket.
            self._socket.shutdown(socket.SHUT_RD)
        except OSError:
            with socket.socket(self._socket.family) as unbound:
                unbound.setblocking(False)
                os.dup2(unbound.fileno(), self.fileno(), inheritable=False)


class LentListeners:
    """Listeners of Services, each shared by the processes that requested it."""

    def __init__(self) -> None:
        self._listeners: dict[tuple[str, int], socket.socket] = {}
        self._borrowers: dict[tuple[str, int], set[int]] = {}

    def lend(
        self, address: str, port: int, borrower: int, unbound: socket.socket | None = None
    ) -> socket.socket:
        """Return the shared listener of an address for the process `borrower`. Raises OSError.

        A new listener is a copy of `unbound` if that is given, and so is in the same network.
        """
        listener = self._listeners.get((address, port))
        if listener is None:
            # Shared, as the proxies keep their listener when a fork server is replaced.
            listener = listen(address, port, "TCP", shared=True, unbound=unbound)
            self._listeners[address, port] = listener
        self._borrowers.setdefault((address, port), set()).add(borrower)
        return listener

    def release(self, address: str, port: int, borrower: int) -> None:
        """Close the listener, unless another process has borrowed it too."""
        borrowers = self._borrowers.get((address, port), set())
        if borrowers == {borrower}:
            del self._borrowers[address, port]
            self._listeners.pop((address, port)).close()
        borrowers.discard(borrower)

    def ended(self, pid: int) -> None:
        """Release all listeners of a process that has exited."""
        for address, port in list(self._borrowers):
            self.release(address, port, pid)
