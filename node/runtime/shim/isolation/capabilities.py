"""What this machine lets the shim do for a pod, found out by trying it."""

import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal, NoReturn

from podling.node.runtime.shim import linux

#: How namespaces can be created: as root, inside a user namespace, or not at all.
Way = Literal["root", "user", "none"]


@dataclass(frozen=True, slots=True)
class Capabilities:
    """Found once, when the shim starts."""

    mount_namespace: Way
    """How a pod can be given mounts of its own: volumes, /etc/resolv.conf, /etc/hosts."""
    mount_namespace_reason: str
    """Why not, for people; empty if it can."""

    def to_json(self) -> dict[str, str]:
        """With `uid`, and `propagation`: `shared` or `private`, as the node's root mount is."""
        rows = map(bytes.split, Path("/proc/self/mountinfo").read_bytes().splitlines())
        shared = any(row[4] == b"/" and row[6].startswith(b"shared:") for row in rows)
        propagation = "shared" if shared else "private"
        return {**asdict(self), "uid": str(os.getuid()), "propagation": propagation}


SWITCHED_OFF = Capabilities("none", "switched off by configuration")


def probe() -> Capabilities:
    """Try in a child process; takes some milliseconds. Call it before SIGCHLD is handled."""
    ways: tuple[Way, ...] = ("root", "user") if os.getuid() == 0 else ("user",)
    reasons = []
    for way in ways:
        reason = _try(way)
        if not reason:
            return Capabilities(way, "")
        reasons.append(f"{way}: {reason}")
    return Capabilities("none", "; ".join(reasons))


def _try(way: Way) -> str:
    """Why `way` does not work; empty if it does."""
    read, write = os.pipe2(os.O_CLOEXEC)
    pid = linux.fork()
    if pid == 0:
        _trial(way, write)
    os.close(write)
    with os.fdopen(read, "rb") as pipe:
        answer = pipe.read()
    os.waitpid(pid, 0)
    return "" if answer == b"ok" else answer.decode(errors="replace") or "the trial died"


def _trial(way: Way, answer: int) -> NoReturn:
    """The calls of a container's start that kernels and security policies are known to refuse."""
    try:
        if way == "user":
            linux.unshare_user(os.getuid(), os.getgid())
        linux.unshare(linux.CLONE_NEWNS | linux.CLONE_NEWPID)
        if os.fork():
            os.wait()
            os._exit(0)
        linux.set_propagation(os.open("/", os.O_PATH), linux.MS_PRIVATE)
        linux.mount("proc", "/proc", "proc", linux.MS_RESTRICTED)
        linux.mount("tmpfs", "/dev", "tmpfs")
        os.mkdir("/dev/a")
        os.mkdir("/dev/b")
        linux.mount("overlay", "/dev/a", "overlay", data="lowerdir=/dev/a:/dev/b")
        linux.pivot_root("/dev")
        os.write(answer, b"ok")
    except OSError as error:
        os.write(answer, linux.describe(error).encode())
    finally:
        os._exit(0)
