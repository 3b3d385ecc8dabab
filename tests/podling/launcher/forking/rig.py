"""A real fork server whose children are small test programs."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator

from podling.cluster.layout import Layout
from podling.launcher.forking import process_lock
from podling.launcher.forking.fork_client import ForkClient
from tests.waiting import wait_for

OWN = "127.1.0.3"
"""An address whose ports no outgoing connection takes, as it might those of 127.0.0.1."""
LENT = "127.1.0.4"
"""Where nodes listen, at the port of the API."""
PROGRAM = """
import asyncio, os, signal, socket, sys, pathlib
from podling.cluster.errors import LauncherError
from podling.launcher.forking import process_lock
from podling.launcher.forking.fork_server import ForkServer
from podling.launcher.forking.shared_listeners import Frontend, SharedListeners
from podling.cluster.layout import Layout

layout = Layout.at(pathlib.Path(sys.argv[1]))
listener = socket.socket(fileno=int(sys.argv[2]))

class Processes:
    def load(self, name):
        self.loaded_in = os.getpid()

    def run(self, name):
        if name == "crashing":
            raise RuntimeError("on purpose")
        if name.startswith("node-"):
            sockets = SharedListeners(layout.socket("forkserver"), None, name)
            lent = asyncio.run(sockets.listen(Frontend(*listening_of_nodes)))
            (layout.root / f"{name}.listens").touch()
            signal.pause()
        assert self.loaded_in != os.getpid()
        listener.setblocking(True)
        while True:
            connection, _ = listener.accept()
            connection.sendall(f"{name} {os.getpid()}".encode())
            connection.close()

    def ended(self, name):
        pass

    def prerequisites(self, name):
        return ["node-1"] if name == "node-2" else []

    def load_first(self):
        self.loaded_in = os.getpid()

    def ensure_credentials(self):
        if layout.certificate("ca").exists():
            raise LauncherError("the authority is damaged")
        if layout.key("ca").exists():
            raise RuntimeError("nobody expected this")
        return [f"written by {os.getpid()}"]

os.chdir(layout.root)
listening_of_nodes = (sys.argv[3], listener.getsockname()[1])
process_lock.hold(layout.lock("forkserver"))
api_servers = {"replica-1", "replica-2"}
tether = int(sys.argv[4]) if sys.argv[4:] else None
ForkServer(layout, listener, Processes(), api_servers, tether).serve()
"""


@contextlib.contextmanager
def fork_server(layout: Layout, listener: socket.socket, *tether: int) -> Iterator[None]:
    with subprocess.Popen(
        [
            sys.executable,
            "-c",
            PROGRAM,
            layout.root,
            str(listener.fileno()),
            LENT,
            *map(str, tether),
        ],
        pass_fds=[listener.fileno(), *tether],
    ):
        wait_for(ForkClient(layout).answers, 40, lambda: "the fork server")
        try:
            yield
        finally:
            kill(layout, "forkserver")


def kill(layout: Layout, name: str) -> None:
    """Kill that process, if it lives, and wait for its end."""
    holder = process_lock.holder(layout.lock(name))
    if holder is not None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(holder.pid, signal.SIGKILL)
    wait_for(lambda: process_lock.holder(layout.lock(name)) is None, 30, lambda: f"{name} to end")
