"""Starts or finds the shim, and then serves CRI in this process."""

import contextlib
import errno
import fcntl
import importlib
import os
import select
import signal
import socket
import struct
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path

from podling.aiokit import logs
from podling.aiokit.pidfds import pidfd_open, pidfd_send_signal
from podling.cluster.layout import Layout
from podling.node.images.registry_settings import RegistrySettings
from podling.node.network import shared_router
from podling.node.network.router import Router
from podling.node.runtime.shim import leftovers
from podling.node.runtime.shim.main import ShimConfig, run_shim
from podling.programs.node.shim import node_files

SERVER = "podling.programs.standalone.runtime.cri_server"
"""The CRI server's module. It is imported after the fork, so that the shim does not load gRPC."""
SHIM_SOCKET = Path("shim.sock")
"""The shim's socket, relative to the state directory, whose full path may be too long for a
socket.
"""


@dataclass(frozen=True, slots=True)
class RuntimeOptions:
    """The flags of `podling runtime`; paths are absolute."""

    layout: Layout
    state: Path
    socket: Path
    pod_cidr: IPv4Network
    registries: RegistrySettings
    nri_socket: Path | None

    def router(self) -> Router | None:
        """Acquire the pod network's router, or None for a loopback range. It lives as long as any
        holder.
        """
        if self.pod_cidr.is_loopback:
            return None
        return shared_router.acquire(self.pod_cidr.supernet(new_prefix=16), self.state / "router")


def run(options: RuntimeOptions) -> int:
    """Serve until a signal arrives or the shim dies, and return the exit code. Raises OSError."""
    logs.configure("runtime")
    for path in (options.socket, options.nri_socket):
        if path and _listening_process(path):
            raise OSError(errno.EADDRINUSE, "another runtime serves it", str(path))
    options.state.mkdir(mode=0o700, parents=True, exist_ok=True)
    os.chdir(options.state)
    with open("lock", "w") as lock:
        try:
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)  # Unlike flock, not the fork's too.
        except OSError:
            raise OSError(errno.EBUSY, "another runtime uses it", str(options.state)) from None
        router = options.router()
        adopted = _listening_process(SHIM_SOCKET)
        shim = pidfd_open(adopted or _start_shim(options))
        code: int = 1
        try:
            code = importlib.import_module(SERVER).run(options, router, shim)
        finally:
            if not (adopted and code):  # A failed start must not cost running containers.
                with contextlib.suppress(ProcessLookupError):
                    pidfd_send_signal(shim, signal.SIGTERM)
                select.select([shim], [], [])
                leftovers.kill_leftovers(options.state / "shim")
    return code


def _start_shim(options: RuntimeOptions) -> int:
    if pid := os.fork():
        return pid
    code = 1
    try:
        os.setsid()
        logs.configure("shim")
        files = node_files(options.layout.root)
        _router = options.router()
        code = run_shim(ShimConfig(options.state / "shim", SHIM_SOCKET, node_files=files))
    finally:
        os._exit(code)


def _listening_process(path: Path) -> int:
    """Return the PID of the process that listens on this socket, or 0 if there is none."""
    with socket.socket(socket.AF_UNIX) as connection:
        if connection.connect_ex(str(path)):
            return 0
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
    return int(struct.unpack("3i", credentials)[0])
