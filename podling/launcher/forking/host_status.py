"""Lets `podling status` in another container have its checks made where the cluster runs.

Many of them need the cluster's PIDs, or the host's services and installed code. So the fork server
starts a process that makes them, and that writes its report to the client's connection.
"""

import contextlib
import json
import socket
import subprocess
import sys
from typing import Any

from podling.cluster.layout import Layout
from podling.launcher.forking.fork_client import NAME, ForkClient

PROGRAM = "podling.cli.status"
PATIENCE = 120.0
"""Seconds to wait for the report. Each check of a broken cluster may run into its own timeout."""


def serve(layout: Layout, output: str, connection: socket.socket) -> None:
    """Start the process, without waiting for it. Raises OSError."""
    connection.setblocking(True)
    command = [sys.executable, "-I", "-m", PROGRAM, str(layout.root), output]
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=connection.fileno())
    process.returncode = 0  # The fork server reaps all its children itself.


def ask(layout: Layout, output: str) -> tuple[str, dict[str, Any]] | None:
    """Return the text and the JSON, or None if the fork server is down, paused or too old."""
    if not ForkClient(layout).answers():
        return None
    with (
        contextlib.suppress(OSError, ValueError),
        socket.socket(socket.AF_UNIX) as connection,
        layout.reach(NAME) as path,
    ):
        connection.settimeout(PATIENCE)
        connection.connect(path)
        connection.sendall(json.dumps({"op": "status", "output": output}).encode() + b"\n")
        with connection.makefile("rb") as stream:
            match json.load(stream):
                case [str(text), dict(content)]:
                    return text, content
    return None
