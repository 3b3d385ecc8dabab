"""A program that prints what tells the places apart. It tries each call, and needs no Podling."""

import ctypes
import os
import pwd
import struct
import sys
import tempfile

CLONE_NEWNS = 0x20000
CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
PIDFD_OPEN = 434
PIDFD_GETFD = 438
PR_SET_NO_NEW_PRIVS = 38
SECCOMP = {"x86_64": 317, "aarch64": 277}
SET_MODE_FILTER = 1
NEW_LISTENER = 8
ALLOW_EVERYTHING = struct.pack("HBBI", 6, 0, 0, 0x7FFF0000)

libc = ctypes.CDLL(None)


def account():
    return os.getuid() in {entry.pw_uid for entry in pwd.getpwall()}


def home():
    return "HOME" in os.environ


def chown():
    with tempfile.TemporaryFile() as file:
        return libc.fchown(file.fileno(), 1, 1) == 0


def user_namespace():
    return libc.unshare(CLONE_NEWUSER) == 0


def mount():
    is_alone = libc.unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0
    return is_alone and libc.mount(b"tmpfs", b"/tmp", b"tmpfs", 0, None) == 0


def pidfd_getfd():
    return libc.syscall(PIDFD_GETFD, libc.syscall(PIDFD_OPEN, os.getpid(), 0), 1, 0) >= 0


def listener():
    program = ctypes.create_string_buffer(ALLOW_EVERYTHING)
    header = struct.pack("HP", 1, ctypes.addressof(program))
    libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    return libc.syscall(SECCOMP[os.uname().machine], SET_MODE_FILTER, NEW_LISTENER, header) >= 0


def network_namespace():
    return libc.unshare(CLONE_NEWNET) == 0


def latin_1():
    return sys.getfilesystemencoding() == "iso8859-1"


def noexec():
    return home() and os.statvfs(os.environ["HOME"]).f_flag & os.ST_NOEXEC


def no_attributes():
    return home() and libc.listxattr(os.environb[b"HOME"], None, 0) < 0


def holds_in_a_child(trait):
    if os.fork() == 0:
        os._exit(0 if trait() else 1)
    return os.wait()[1] == 0


if __name__ == "__main__":
    traits = account, home, chown, user_namespace, mount, pidfd_getfd, listener, network_namespace
    traits += latin_1, noexec, no_attributes
    print(*(trait.__name__ for trait in traits if holds_in_a_child(trait)))  # noqa: T201
