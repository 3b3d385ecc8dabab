"""Reads and writes the arguments of a send or receive call in the caller's memory.

The layouts are those of 64-bit Linux. A bad pointer raises OSError or `struct.error`.
"""

import errno
import socket
import struct
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from podling.node.runtime.shim import inspection
from podling.node.runtime.shim.sockets.seccomp import Call

DATAGRAM_MAX = 65535
CONTROL_MAX = 4096
_VECTOR_MAX = 1024
_MSGHDR = struct.Struct("=QI4xQQQQ8x")
_NAME_SIZE_AT, _CONTROL_SIZE_AT = 8, 40
_MMSGHDR_SIZE = 64
_CMSGHDR = struct.Struct("=Qii")
_IOVEC = struct.Struct("=QQ")
_SIZE = struct.Struct("=I")

Control = tuple[int, int, bytes]


class Message(NamedTuple):
    """The pointers and sizes of one message."""

    call: Call
    header: int
    """The address of its `struct msghdr`. Without one it is 0, and `data` is a plain buffer."""
    name: int
    name_size: int
    data: int
    data_size: int
    control: int = 0
    control_size: int = 0

    def sockaddr(self) -> bytes:
        return self._read(self.name, min(self.name_size, 28)) if self.name else b""

    def capacity(self) -> int:
        return sum(size for _, size in self._buffers())

    def payload(self) -> bytes:
        if not self.header and self.data_size <= DATAGRAM_MAX:
            return self._read(self.data, self.data_size)
        buffers = self._buffers()
        if sum(size for _, size in buffers) > DATAGRAM_MAX:
            raise OSError(errno.EMSGSIZE, "the datagram is too long")
        return b"".join(self._read(*each) for each in buffers)

    def controls(self) -> Iterator[Control]:
        rest = self._read(self.control, min(self.control_size, CONTROL_MAX))
        while len(rest) >= _CMSGHDR.size:
            size, level, kind = _CMSGHDR.unpack_from(rest)
            data = rest[_CMSGHDR.size : size]
            yield level, kind, data
            rest = rest[socket.CMSG_SPACE(len(data)) :]

    def fill(self, data: bytes, sockaddr: bytes, controls: Sequence[Control], flags: int) -> None:
        """Write a received datagram, its source and control messages to the caller's memory."""
        for pointer, size in self._buffers():
            self._write(pointer, data[:size])
            data = data[size:]
        self._write(self.name, sockaddr[: self.name_size])
        size_at = self.header + _NAME_SIZE_AT if self.header else self.call.arguments[5]
        self._write(size_at, _SIZE.pack(len(sockaddr)))
        if self.header:
            packed = b"".join(
                _CMSGHDR.pack(socket.CMSG_LEN(len(body)), level, kind)
                + body
                + bytes(-len(body) % 8)
                for level, kind, body in controls
            )[: self.control_size]
            self._write(self.control, packed)
            self._write(self.header + _CONTROL_SIZE_AT, struct.pack("=Qi", len(packed), flags))

    def complete(self, size: int) -> int:
        """Record the transferred size, and return what that adds to the call's result."""
        if not self.call.name.endswith("mmsg"):
            return size
        self._write(self.header + _MSGHDR.size, _SIZE.pack(size))
        return 1

    def _buffers(self) -> list[tuple[int, int]]:
        if not self.header:
            return [(self.data, self.data_size)]
        size = min(self.data_size, _VECTOR_MAX) * _IOVEC.size
        return list(_IOVEC.iter_unpack(self._read(self.data, size)))

    def _read(self, pointer: int, size: int) -> bytes:
        return inspection.read_memory(self.call.pid, pointer, size) if size else b""

    def _write(self, pointer: int, data: bytes) -> None:
        if data:
            inspection.write_memory(self.call.pid, pointer, data)


def of(call: Call) -> list[Message]:
    """Return all messages of a send call, or the first message of a receive call."""
    _, pointer, size, _, name, name_size = call.arguments
    if call.name == "recvfrom":
        (name_size,) = _SIZE.unpack(inspection.read_memory(call.pid, name_size, _SIZE.size))
    if call.name in ("sendto", "recvfrom"):
        return [Message(call, 0, name, name_size, pointer, size)]
    count = {"sendmmsg": min(size, _VECTOR_MAX), "recvmmsg": min(size, 1)}.get(call.name, 1)
    return [
        Message(
            call, header, *_MSGHDR.unpack(inspection.read_memory(call.pid, header, _MSGHDR.size))
        )
        for header in range(pointer, pointer + count * _MMSGHDR_SIZE, _MMSGHDR_SIZE)
    ]


def flags(call: Call) -> int:
    return call.arguments[2 if call.name in ("sendmsg", "recvmsg") else 3] & 0x7FFFFFFF
