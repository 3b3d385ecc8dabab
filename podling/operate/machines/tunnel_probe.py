"""Checks that the VXLAN UDP port is open in both directions between a member and a joining machine.

The member sends to that port, and the new machine responds to the same port of the member. The
kernel's tunnel occupies that port, so the member reads a copy of the response from a raw socket,
which the firewall filters like any other.
"""

import asyncio
import contextlib
import select
import socket
import threading
from collections.abc import Iterator

from podling.cluster.machines.roster import MachineError
from podling.node.network.firewall import VXLAN_PORT, VXLAN_PROBE_REPLY

REQUEST = b"ping"
ATTEMPTS, ATTEMPT_SECONDS = 10, 0.5
PACKET_MAX = 128


async def passes(own: str, joining: str) -> bool:
    """Return whether the VXLAN port is open. Runs on the member, and assumes so without
    CAP_NET_RAW.
    """
    try:
        copies = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
    except PermissionError:
        return True
    with copies, socket.socket(type=socket.SOCK_DGRAM) as sender:
        copies.bind((own, 0))
        sender.bind((own, 0))
        copies.connect((joining, 0))
        copies.setblocking(False)
        loop = asyncio.get_running_loop()
        for _ in range(ATTEMPTS):
            with contextlib.suppress(OSError):  # Timed out, or rejected by a firewall.
                sender.sendto(REQUEST, (joining, VXLAN_PORT))
                async with asyncio.timeout(ATTEMPT_SECONDS):
                    packet = b""
                    while not packet.endswith(VXLAN_PROBE_REPLY):
                        packet = await loop.sock_recv(copies, PACKET_MAX)
                return True
    return False


@contextlib.contextmanager
def answering(address: str) -> Iterator[None]:
    """Respond to probes during the `with` block. Runs on the joining machine. Raises
    MachineError.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as listener:
        try:
            listener.bind((address, VXLAN_PORT))
        except OSError:
            raise MachineError(
                f"UDP port {VXLAN_PORT} is in use: remove the other VXLAN network of this machine "
                "(flannel's, or another cluster's)"
            ) from None
        stop, stopped = socket.socketpair()
        thread = threading.Thread(target=_answer, args=(listener, stopped))
        thread.start()
        try:
            yield
        finally:
            stop.close()
            thread.join()


def _answer(listener: socket.socket, stopped: socket.socket) -> None:
    with stopped:
        while stopped not in select.select([listener, stopped], [], [])[0]:
            with contextlib.suppress(OSError):
                data, (member, _) = listener.recvfrom(PACKET_MAX, socket.MSG_DONTWAIT)
                if data == REQUEST:
                    listener.sendto(VXLAN_PROBE_REPLY, (member, VXLAN_PORT))
