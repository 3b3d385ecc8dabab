"""Probes which kinds of isolation this machine lets the shim provide."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NoReturn

from podling.node import rootless
from podling.node.runtime.shim import linux, protocol
from podling.node.runtime.shim.isolation import landlock
from podling.node.runtime.shim.sockets import trial
from podling.traffic.ports import low_ports

#: How namespaces can be created: as root, as root of a cluster's user namespace with subordinate
#: IDs, inside a new user namespace, or not at all.
Way = Literal["root", "subordinate", "user", "none"]
_DNS_PORT = 53


@dataclass(frozen=True, slots=True)
class Capabilities:
    """The isolation that the shim can provide, probed once when it starts."""

    mount_namespace: Way
    """The way in which pods get a mount namespace."""
    mount_namespace_reason: str
    """The reason why no mount namespace can be created; empty if one can."""
    sockets: trial.Redirection
    landlock: int = 0
    """The version of Landlock for pods without a mount namespace; 0 if there is none."""

    def to_json(self) -> dict[str, str]:
        """Return the capabilities as JSON, plus `uid` and the root mount's `propagation`."""
        rows = map(bytes.split, Path("/proc/self/mountinfo").read_bytes().splitlines())
        shared = any(row[4] == b"/" and row[6].startswith(b"shared:") for row in rows)
        propagation = "shared" if shared else "private"
        return {
            "mount_namespace": self.mount_namespace,
            "mount_namespace_reason": self.mount_namespace_reason,
            **self.sockets.to_json(),
            "landlock": str(self.landlock),
            "uid": str(rootless.machine_uid()),
            "propagation": propagation,
            "low_ports": "" if low_ports.is_denied(_DNS_PORT) else "true",
            **dict.fromkeys(protocol.LATER_FEATURES, "true"),
        }


def probe(*, namespaces: bool = True) -> Capabilities:
    """Try the calls in children, which takes milliseconds. Call it before handling SIGCHLD."""
    sockets, abi = trial.run(), landlock.version()
    if not namespaces:
        return Capabilities("none", "switched off by configuration", sockets, abi)
    ways: tuple[Way, ...] = ("root", "user") if os.getuid() == 0 else ("user",)
    if rootless.is_active():
        ways = ("subordinate",)
    reasons = []
    for way in ways:
        reason = _try(way)
        if not reason:
            return Capabilities(way, "", sockets, abi)
        reasons.append(f"{way}: {reason}")
    return Capabilities("none", "; ".join(reasons), sockets, abi)


def _try(way: Way) -> str:
    """Try one way of creating namespaces, and return the error, or "" if it works."""
    read, write = os.pipe2(os.O_CLOEXEC)
    pid = linux.fork()
    if pid == 0:
        _trial(way, write)
    os.close(write)
    with os.fdopen(read, "rb") as pipe:
        answer = pipe.read()
    os.waitpid(pid, 0)
    return "" if answer == b"ok" else answer.decode(errors="replace") or "the probe process died"


def _trial(way: Way, answer: int) -> NoReturn:
    """In a child, make the container setup calls that kernels and security policies often
    refuse.
    """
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
