"""The local command that an image name stands for after `podling image map`. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Self

MAX_ID: Final = 2**31 - 1
"""The highest user or group id that Kubernetes accepts."""


class MappedImage(tuple[str, ...]):
    """The command on the node that replaces an image, with its user and program paths."""

    user: str
    """The user as `UID` or `UID:GID`; empty means the node's user."""
    paths: Mapping[str, tuple[str, ...]]
    """The replacement command for each program path that manifests use, such as `/manager`."""

    def __new__(
        cls,
        command: Iterable[str] = (),
        user: str = "",
        paths: Mapping[str, Sequence[str]] | None = None,
    ) -> Self:
        """Create a mapping. Raises ValueError for an invalid user or path."""
        image = super().__new__(cls, command)
        image.user = user
        image.paths = {path: tuple(words) for path, words in (paths or {}).items()}
        numeric = re.fullmatch("[0-9]{1,10}(:[0-9]{1,10})?", user)
        if user and not (numeric and max(map(int, user.split(":"))) <= MAX_ID):
            raise ValueError(f'the user must be UID or UID:GID, in numbers, not "{user}"')
        for path, words in image.paths.items():
            if path.rpartition("/")[2] in ("", ".", "..") or not words or not words[0]:
                raise ValueError(f'the path "{path}" must be a file path and map to a program')
        return image

    @property
    def uid(self) -> int | None:
        return int(self.user.partition(":")[0]) if self.user else None

    @property
    def gid(self) -> int | None:
        return int(self.user.partition(":")[2]) if ":" in self.user else None


def substitute(argv: Sequence[str], paths: Mapping[str, Sequence[str]]) -> tuple[str, ...]:
    """Return `argv`, with its program replaced by the mapped command if it is one of `paths`."""
    return (*paths.get(argv[0], argv[:1]), *argv[1:]) if argv else ()
