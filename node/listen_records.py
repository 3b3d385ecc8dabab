"""What the shim has seen pods listen on, for the agent, which announces it to other machines.

Each record is a symbolic link in the shim's state: written at once, and read by one system call.
"""

import contextlib
import os
import shutil
from pathlib import Path

LATEST = "latest"
NOT_REDIRECTED = "not-redirected"


class ListenRecords:
    """Of TCP sockets. A record that cannot be written is missing, which costs no pod its socket."""

    def __init__(self, shim_state: Path) -> None:
        self._folder = shim_state / "listeners"

    def reset(self, *, redirected: bool) -> None:
        """For a new shim; `redirected`: whether it sees the calls of pods at all."""
        shutil.rmtree(self._folder, ignore_errors=True)
        if not redirected:
            self._write(NOT_REDIRECTED, "true")

    def add(self, pod: str, inode: int, wildcard_port: int) -> None:
        """A socket of the pod listens now; `wildcard_port` is 0 unless it is on all addresses."""
        if wildcard_port:
            self._write(str(wildcard_port), f"{inode} {pod}")
        self._write(LATEST, str(inode))

    @property
    def redirected(self) -> bool:
        return not self._read(NOT_REDIRECTED)

    @property
    def latest(self) -> str:
        """Changes with each `add`."""
        return self._read(LATEST)

    def owner(self, port: int, inode: int) -> str:
        """The pod that this socket on all addresses belongs to; empty if it is the machine's."""
        recorded, _, pod = self._read(str(port)).partition(" ")
        return pod if recorded == str(inode) else ""

    def _write(self, name: str, text: str) -> None:
        with contextlib.suppress(OSError):
            self._folder.mkdir(exist_ok=True)
            (self._folder / "new").symlink_to(text)
            (self._folder / "new").replace(self._folder / name)

    def _read(self, name: str) -> str:
        try:
            return os.readlink(f"{self._folder}/{name}")
        except OSError:
            return ""
