"""Runs a program that cannot open netlink sockets: without_netlink.py PROGRAM [ARGUMENTS].

Chromium aborts its requests, even to localhost, whenever netlink reports a new address, and tests
that run at the same time create networks all the time.
"""

import ctypes
import errno
import os
import socket
import sys

# From seccomp.h.
ALLOW, RETURN_ERRNO, EQUALS = 0x7FFF0000, 0x50000, 4


class Comparison(ctypes.Structure):
    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("value", ctypes.c_uint64),
        ("mask", ctypes.c_uint64),
    )


if __name__ == "__main__":
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
    call = seccomp.seccomp_syscall_resolve_name(b"socket")
    is_netlink = ctypes.byref(Comparison(0, EQUALS, socket.AF_NETLINK, 0))
    action = RETURN_ERRNO | errno.EAFNOSUPPORT
    assert seccomp.seccomp_rule_add_array(rules, action, call, 1, is_netlink) == 0
    assert seccomp.seccomp_load(rules) == 0
    os.execv(sys.argv[1], sys.argv[1:])
