"""Asks the grantor for renewals while no agent runs, since an upgrade can outlast a lease."""

import fcntl
import socket
from typing import Final, NamedTuple

NODE_SECONDS: Final = 15.0
"""For how long a lease is still renewed after the node process has died."""


class StandIn(NamedTuple):
    address: str
    port: str
    certificate: str
    key: str
    authority: str
    node_lock: str

    def ask(self, term: str, timeout: float) -> bool:
        """Return whether the grantor has renewed the lease."""
        if not self.address:  # The grantor has left the cluster.
            return False
        import ssl

        request = f"POST /v1/leases/{term} HTTP/1.0\r\nContent-Length: 0\r\n\r\n"
        try:
            context = ssl.create_default_context(cafile=self.authority)
            context.load_cert_chain(self.certificate, self.key)
            with (
                socket.create_connection((self.address, int(self.port)), timeout) as plain,
                context.wrap_socket(plain, server_hostname=self.address) as connection,
            ):
                connection.sendall(request.encode())
                head, _, body = connection.makefile("rb").read(4096).partition(b"\r\n\r\n")
        except OSError:
            return False
        return head.split()[1:2] == [b"200"] and body == b"true"


def is_locked(path: str) -> bool:
    """Return whether the process with this lock file runs."""
    try:
        with open(path, "rb", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False
