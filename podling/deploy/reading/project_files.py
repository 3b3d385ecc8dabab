"""Reads the local files that a compose file or Procfile refers to, with limits on their size."""

import os
from collections.abc import Sequence
from pathlib import Path

from podling.aiokit.files import input_files
from podling.deploy.model import SECRET_MAX, File
from podling.kube.encoding import config_files

FILE_MAX = 1 << 20
MOUNTED_FILES_MAX = 500
_NEVER_MOUNTED = {".git", ".env"}


class ProjectFiles:
    """Reads files by their paths relative to a project's folder.

    Methods raise ValueError, with a message for the user.
    """

    def __init__(self, directory: Path, include: Sequence[Path] = ()) -> None:
        self.root = directory.resolve()
        self.include = include
        """The paths from `--include`, which are packed even if an ignore file excludes them."""

    def path(self, name: str) -> Path:
        return Path(os.path.realpath(self.root / os.path.expanduser(name)))

    def content(self, name: str) -> bytes:
        path = self.path(name)
        try:
            if not path.is_file():
                raise ValueError(f"{name} {'is not a file' if path.exists() else 'does not exist'}")
            return input_files.read(path, FILE_MAX)
        except OSError as error:
            raise ValueError(f"cannot read {name}: {error.strerror}") from None

    def text(self, name: str) -> str:
        try:
            return config_files.decode(self.content(name))
        except config_files.FileError as error:
            raise ValueError(f"{name}: {error}") from None

    def is_large(self, directory: Path) -> bool:
        """Return whether a directory has too many files or bytes to be mounted from a Secret."""
        size = 0
        for count, path in enumerate(directory.rglob("*")):
            size += os.path.getsize(path) if os.path.isfile(path) else 0
            if size > SECRET_MAX or count > MOUNTED_FILES_MAX:
                return True
        return False

    def mounted(self, name: str) -> dict[str, File]:
        """Read a file, or all files of a directory, for a read-only mount. Return them by relative
        path, which is "" for a single file.
        """
        top = self.path(name)
        files: dict[str, File] = {}
        size, waiting = 0, [top]
        while waiting:
            path = waiting.pop()
            if not any(map(self.path(str(path)).is_relative_to, (self.root, top))):
                raise ValueError(f"{path} leads out of the project; copy it into the project")
            if os.path.isdir(path) and not path.is_symlink():
                waiting += _entries(path)
                continue
            file = File(self.content(str(path)), os.access(path, os.X_OK))
            files["" if path == top else str(path.relative_to(top))] = file
            size += len(file.content)
            if size > SECRET_MAX or len(files) > MOUNTED_FILES_MAX:
                raise ValueError(
                    f"{name} has more than 1 MB or {MOUNTED_FILES_MAX} files; "
                    "use `build` to pack it, or put it into an image"
                )
        return dict(sorted(files.items()))


def _entries(directory: Path) -> list[Path]:
    try:
        return [each for each in directory.iterdir() if each.name not in _NEVER_MOUNTED]
    except OSError as error:
        raise ValueError(f"cannot read {directory}: {error.strerror}") from None
