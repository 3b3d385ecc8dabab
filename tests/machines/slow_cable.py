"""Delays a machine's packets in this process, because many kernels lack netem."""

import contextlib
import fcntl
import os
import select
import struct
import threading
import time
from collections import deque

from tests.machines.lan import Lan, Machine

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


class SlowCable:
    """Connects a machine to the switch. Each packet takes `seconds`, in either direction."""

    def __init__(self, lan: Lan, machine: Machine) -> None:
        self.seconds = 0.0
        self._ends = [lan.switch.call(_tap, name) for name in ("near", "far")]
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._carry)
        self._thread.start()
        lan.switch.root(
            f"""ip link add cable up type bridge; ip link set {machine.name} master cable
            ip link set near master cable up; ip link set far master switch up"""
        )

    def close(self) -> None:
        self._closed.set()
        self._thread.join()
        for end in self._ends:
            os.close(end)

    def _carry(self) -> None:
        under_way: deque[tuple[float, int, bytes]] = deque()
        while not self._closed.is_set():
            pause = max(under_way[0][0] - time.monotonic(), 0) if under_way else 0.01
            for end in select.select(self._ends, [], [], pause)[0]:
                (other,) = {*self._ends} - {end}
                under_way.append((time.monotonic() + self.seconds, other, os.read(end, 65536)))
            while under_way and under_way[0][0] <= time.monotonic():
                with contextlib.suppress(OSError):  # The other end is not up yet.
                    os.write(*under_way.popleft()[1:])


def _tap(name: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    return tap
