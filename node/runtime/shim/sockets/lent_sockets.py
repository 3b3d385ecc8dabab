"""Lends sockets to the pods, where the shim may not copy theirs with pidfd_getfd(2).

A default container refuses that call. The shim then handles a pod's `socket` call by creating the
socket itself, and keeps a file descriptor for it. That would keep the socket open after the pod has
closed it. The shim therefore closes its descriptor when a TCP socket listens or connects, and
otherwise when a periodic sweep finds that no pod holds the socket.
"""

import asyncio
import os
import socket
from dataclasses import dataclass
from typing import Final

from podling.node.runtime.shim import inspection, process_table
from podling.node.runtime.shim.sockets import seccomp

SWEEP_SECONDS: Final = 0.25
SWEEP_AFTER: Final = 256
"""The number of new sockets that triggers a sweep before its timer expires."""
_TYPE_MASK: Final = 0xF
_MPTCP: Final = 262
_PROTOCOLS: Final[dict[int, tuple[int, ...]]] = {
    socket.SOCK_STREAM: (0, socket.IPPROTO_TCP, _MPTCP),
    socket.SOCK_DGRAM: (0, socket.IPPROTO_UDP),
}
"""The protocols that need no privilege. Creating others would lend a pod the shim's privileges."""


@dataclass(slots=True)
class _Loan:
    kept: int
    holder: tuple[int, int]
    """The process and descriptor in which the socket was last seen."""


class LentSockets:
    """The sockets that this process has created for pods, and still has a descriptor of."""

    def __init__(self) -> None:
        self._loans: dict[int, _Loan] = {}
        """The loans by inode. A sweep is scheduled as long as this is not empty."""
        self._sweep_at = SWEEP_AFTER
        self._timer: asyncio.TimerHandle | None = None

    def create(self, call: seccomp.Call) -> int | None:
        """Carry out a `socket` call, or return None to leave it to the kernel. Raises OSError."""
        family, flags, protocol = (each & 0x7FFFFFFF for each in call.arguments[:3])
        if protocol not in _PROTOCOLS.get(flags & _TYPE_MASK, ()):
            return None
        network = inspection.read_proc(call.pid, "ns/net", os.readlink)
        if network != os.readlink("/proc/self/ns/net"):
            return None
        with socket.socket(family, flags, protocol) as made:
            number = seccomp.add_descriptor(call, made.fileno(), flags & os.O_CLOEXEC)
            inode = os.fstat(made.fileno()).st_ino
            self._loans[inode] = _Loan(made.detach(), (call.pid, number))
        if self._timer is None or len(self._loans) >= self._sweep_at:
            self.sweep()
        return number

    def copy(self, thread: int, descriptor: int) -> int | None:
        """Return a new descriptor of a pod's socket, or None if it is not lent. Raises OSError."""
        if not self._loans:
            return None
        loan = self._loans.get(inspection.socket_inode(thread, descriptor))
        return os.dup(loan.kept) if loan else None

    def release(self, inode: int) -> None:
        """Close the shim's file descriptor for a socket, if it has one."""
        if loan := self._loans.pop(inode, None):
            os.close(loan.kept)

    def sweep(self) -> None:
        """Close the sockets that their pods have closed."""
        moved = {inode for inode, loan in self._loans.items() if _inode_at(*loan.holder) != inode}
        for inode, pid, descriptor in process_table.sockets_of_descendants() if moved else ():
            if inode in moved:
                moved.remove(inode)
                self._loans[inode].holder = (pid, descriptor)
        for inode in moved:
            self.release(inode)
        self._sweep_at = len(self._loans) + SWEEP_AFTER
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._loans:
            self._timer = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self.sweep)


LENT: Final = LentSockets()
"""The only instance, since it tracks a part of this process's file descriptor table."""


def _inode_at(pid: int, descriptor: int) -> int:
    try:
        return inspection.socket_inode(pid, descriptor)
    except OSError:
        return 0
