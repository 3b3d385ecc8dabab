"""The local command that an image name stands for after `podling image map`. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Self

MAX_ID: Final = 2**31 - 1
"""The highest user or group id that Kubernetes accepts."""


class MappedImage(tuple[str, ...]):
    """The command on the node that replaces an image, with the settings that an image has."""

    user: str
    """The user as `UID` or `UID:GID`; empty means the node's user."""
    paths: Mapping[str, tuple[str, ...]]
    """The replacement command for each program path that manifests use, such as `/manager`."""
    project: str
    """The directory that containers work in and see live, if any."""
    venv: str
    """The virtual environment that comes first on PATH, if any."""
    env: Mapping[str, str]
    """Environment variables, which those of a container override."""
    writable: bool
    """Whether each container can write in the project, to a layer of its own."""

    def __new__(
        cls,
        command: Iterable[str] = (),
        user: str = "",
        paths: Mapping[str, Sequence[str]] | None = None,
        *,
        project: str = "",
        venv: str = "",
        env: Mapping[str, str] | None = None,
        writable: bool = False,
    ) -> Self:
        """Create a mapping. Raises ValueError for an invalid user, path or variable."""
        image = super().__new__(cls, command)
        image.user = user
        image.paths = {path: tuple(words) for path, words in (paths or {}).items()}
        image.project, image.venv, image.env = project, venv, dict(env or {})
        image.writable = writable
        if not isinstance(writable, bool):
            raise ValueError(f"writable must be True or False, not {writable!r}")
        if writable and not project:
            raise ValueError("only a mapping with a project can be writable")
        numeric = re.fullmatch("[0-9]{1,10}(:[0-9]{1,10})?", user)
        if user and not (numeric and max(map(int, user.split(":"))) <= MAX_ID):
            raise ValueError(f'the user must be UID or UID:GID, in numbers, not "{user}"')
        for path, words in image.paths.items():
            if path.rpartition("/")[2] in ("", ".", "..") or not words or not words[0]:
                raise ValueError(f'the path "{path}" must be a file path and map to a program')
        for directory in filter(None, (project, venv)):
            if not directory.startswith("/"):
                raise ValueError(f'the directory "{directory}" must be an absolute path')
        if ":" in venv:
            raise ValueError(f'"{venv}" cannot be on PATH, because it contains a colon')
        for name in image.env:
            if not re.fullmatch(r"[^=\s\0]+", name):
                raise ValueError(f'"{name}" is not a valid name for an environment variable')
        return image

    def __bool__(self) -> bool:
        """A project or a virtual environment needs no command, since pods can give their own."""
        return bool(len(self) or self.project or self.venv)

    @property
    def uid(self) -> int | None:
        return int(self.user.partition(":")[0]) if self.user else None

    @property
    def gid(self) -> int | None:
        return int(self.user.partition(":")[2]) if ":" in self.user else None


def substitute(argv: Sequence[str], paths: Mapping[str, Sequence[str]]) -> tuple[str, ...]:
    """Return `argv`, with its program replaced by the mapped command if it is one of `paths`."""
    return (*paths.get(argv[0], argv[:1]), *argv[1:]) if argv else ()
