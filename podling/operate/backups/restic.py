"""Hands a backup to restic, without compression or encryption, which would defeat deduplication."""

import contextlib
import io
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from podling.aiokit.files import room
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.operate.backups import restic_guard
from podling.operate.backups.backup_files import BackupError

FILE: Final = "podling.tar"
INCOMPLETE_FILE: Final = "podling-incomplete.tar"
"""`restic forget` groups snapshots by their paths, so these never displace a whole backup."""
_SECRET_FILES: Final = (
    "RESTIC_PASSWORD_FILE",
    "RESTIC_TLS_CLIENT_CERT",
    "AWS_SHARED_CREDENTIALS_FILE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "RCLONE_CONFIG",
)


@dataclass(frozen=True, slots=True)
class Repository:
    layout: Layout
    location: str
    password_file: str = ""
    """If this is empty, restic finds the password in the environment."""
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    """What `restic_variables` has kept for a schedule."""
    file: str = FILE
    """The backup's name in its snapshot."""

    @property
    def folder(self) -> Path | None:
        """Its directory, if it is on this machine."""
        is_remote = ":" in self.location.removeprefix("local:").partition("/")[0]
        return None if is_remote else Path(self.location.removeprefix("local:"))

    def secret_places(self) -> list[str]:
        """Return the paths of the repository and its credentials. Some may be empty."""
        named = (self._environment().get(name, "") for name in _SECRET_FILES)
        return [str(self.folder or ""), *named]

    def check_room(self, size: int) -> None:
        """Raise OSError if the repository is a directory whose disk lacks the room."""
        if self.folder and self.folder.is_dir():
            room.check(self.folder, size)

    @contextlib.contextmanager
    def writing(self) -> Iterator[io.BufferedWriter]:
        """Yield a stream that becomes a snapshot if the block ends without an error."""
        environment, mark = self._environment(), self.layout.root / "run" / "restic-unfinished"
        if not (program := shutil.which("restic", path=environment["PATH"])):
            raise BackupError("restic is not installed; see https://restic.net")
        if mark.exists():  # A power cut leaves the lock.
            restic_guard.unlock(program, environment)
        write_private(mark, "", durable=True)
        command = [program, "backup", "--quiet", "--tag=podling", "--stdin"]
        with _guarded([*command, f"--stdin-filename={self.file}"], environment) as stream:
            yield stream
        mark.unlink()

    def _environment(self) -> dict[str, str]:
        # A system service has neither a home nor a cache, and restic may refuse to run without.
        cache = self.layout.root / "run" / "restic-cache"
        defaults = {"HOME": os.path.expanduser("~"), "RESTIC_CACHE_DIR": str(cache)}
        environment = defaults | os.environ | dict(self.variables)
        paths = os.environ.get("PATH", os.defpath), self.variables.get("PATH")
        environment["PATH"] = os.pathsep.join(filter(None, paths))
        # Unlike arguments, the environment hides a password in the location from other users.
        environment["RESTIC_REPOSITORY"] = self.location
        if self.password_file:
            environment["RESTIC_PASSWORD_FILE"] = self.password_file
        return environment


@contextlib.contextmanager
def _guarded(command: list[str], environment: Mapping[str, str]) -> Iterator[io.BufferedWriter]:
    """Run restic below `restic_guard`, which describes the descriptors, and yield its input."""
    ours, theirs = socket.socketpair()
    life, watched = socket.socketpair()
    with ours, life:
        with theirs, watched:
            kept = ours.fileno(), watched.fileno()
            guard = subprocess.Popen(
                [sys.executable, "-I", "-m", restic_guard.__name__, *map(str, kept), *command],
                stdin=theirs.fileno(),
                pass_fds=kept,
                env=environment,
                start_new_session=True,
            )
        is_written = False
        try:
            with contextlib.suppress(ConnectionError):
                with ours.makefile("wb") as stream:
                    yield stream
                ours.shutdown(socket.SHUT_WR)
                is_written = True
                guard.wait()
        finally:
            life.close()
            guard.wait()
    if guard.returncode or not is_written:
        raise BackupError("restic did not save the backup")
