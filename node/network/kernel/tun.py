"""Opens a TUN device, through which a process sends and receives IP packets.

The constants are from linux/if_tun.h.
"""

import contextlib
import fcntl
import os
import struct

HEADER = 10
"""The size of the `virtio_net_hdr` before each packet.

The header enables segmentation offload: the kernel passes up to 64 KiB of a TCP stream as one
packet, and the receiving kernel splits it only if it must.
"""
PACKET_MAX = HEADER + 0xFFFF

_SET_INTERFACE, _SET_PERSISTENT, _SET_OFFLOAD = 0x400454CA, 0x400454CB, 0x400454D0
_TUN, _NO_PACKET_INFO, _VNET_HEADER = 0x1, 0x1000, 0x4000
_CHECKSUMS, _SEGMENTATION = 0x1, 0x2


def attach(name: str) -> int:
    """Return a non-blocking descriptor of a TUN device in the current namespace. Raises OSError.

    The device is created if it is missing. It outlasts the descriptor, with its routes, and drops
    packets until it is attached again.
    """
    try:
        with contextlib.ExitStack() as undo:
            device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            undo.callback(os.close, device)
            request = struct.pack("16sH22x", name.encode(), _TUN | _NO_PACKET_INFO | _VNET_HEADER)
            fcntl.ioctl(device, _SET_INTERFACE, request)
            fcntl.ioctl(device, _SET_PERSISTENT, 1)
            fcntl.ioctl(device, _SET_OFFLOAD, _CHECKSUMS | _SEGMENTATION)
            undo.pop_all()
    except OSError as error:
        raise OSError(error.errno, f"cannot use /dev/net/tun: {error.strerror}") from None
    return device
