"""Records of the ports that the shim saw pods listen on, for announcing them to other machines.

Each record is a symlink in the shim's state directory, so it is written atomically and read with
one system call.
"""

import contextlib
import os
from pathlib import Path

from podling.aiokit.files.file_trees import remove_tree

LATEST = "latest"
NOT_REDIRECTED = "not-redirected"
NO_SOURCES = "no-sources"


class ListenRecords:
    """The records of pods' listening TCP sockets. A failed write does not affect the socket."""

    def __init__(self, shim_state: Path) -> None:
        self._folder = shim_state / "listeners"

    def reset(self, *, redirected: bool, has_sources: bool = True) -> None:
        """Clear the records for a new shim; `redirected` says whether it intercepts socket
        calls.
        """
        remove_tree(self._folder)
        if not redirected:
            self._write(NOT_REDIRECTED, "true")
        if not has_sources:
            self._write(NO_SOURCES, "true")

    def add(self, pod: str, inode: int, wildcard_port: int) -> None:
        """Record a pod's new listening socket; `wildcard_port` is 0 unless it binds all
        addresses.
        """
        if wildcard_port:
            self._write(str(wildcard_port), f"{inode} {pod}")
        self._write(LATEST, str(inode))

    def add_on_localhost(self, pod: str, port: int, inode: int) -> None:
        """Record a socket at a pod's address whose program asked for localhost."""
        self._write(f"{pod}:{port}", str(inode))

    def on_localhost(self, pod: str, port: int) -> int:
        """Return the inode of the last such socket, which may be closed, or 0."""
        return int(self._read(f"{pod}:{port}") or 0)

    @property
    def redirected(self) -> bool:
        return not self._read(NOT_REDIRECTED)

    @property
    def has_sources(self) -> bool:
        """Whether a pod's calls come from its own address, by which the proxies know it."""
        return self.redirected and not self._read(NO_SOURCES)

    @property
    def latest(self) -> str:
        """A value that changes with each `add`."""
        return self._read(LATEST)

    def owner(self, port: int, inode: int) -> str:
        """Return the pod that owns a socket bound to all addresses, or "" if it is the
        machine's.
        """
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
