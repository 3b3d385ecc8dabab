"""Looks up a container's user and groups in its image's passwd(5) and group(5) files."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from podling.node.images.descriptors import InvalidImage, User
from podling.node.images.overlay import Overlay


def find_user(layers: Sequence[Path], wanted: str) -> User:
    """Resolve `user` or `user:group`, each a name or a number, in an image. Empty means root.

    Raises InvalidImage if the image has no user or group of that name.
    """
    name, _, group = (wanted or "0").partition(":")
    # An image could name root "1000", and so get around runAsUser and runAsNonRoot.
    column = 2 if name.isdecimal() else 0
    entries = [
        fields
        for fields in _lines(layers, "etc/passwd", 6)
        if fields[column] == name and fields[3].isdecimal()
    ]
    if not entries and not name.isdecimal():
        raise InvalidImage(f"unable to find user {name}: no matching entries in passwd file")
    if entries:
        login, _, uid, gid, _, home = entries[0][:6]
        found = User(int(uid), int(gid), _groups_of(layers, login), home or "/")
    else:
        found = User(int(name))
    if not group:
        return found
    return User(found.uid, _group(layers, group), found.groups, found.home)


def _group(layers: Sequence[Path], wanted: str) -> int:
    if wanted.isdecimal():
        return int(wanted)
    for name, _, gid, *_ in _lines(layers, "etc/group", 3):
        if wanted == name:
            return int(gid)
    raise InvalidImage(f"unable to find group {wanted}: no matching entries in group file")


def _groups_of(layers: Sequence[Path], login: str) -> tuple[int, ...]:
    return tuple(
        int(gid)
        for _, _, gid, members in (fields[:4] for fields in _lines(layers, "etc/group", 4))
        if login in members.split(",")
    )


def _lines(layers: Sequence[Path], name: str, fields: int) -> Iterator[list[str]]:
    """The entries of a file of the image, whose links are followed inside the image."""
    path = Overlay(layers).file(name)
    for line in path.read_text(errors="replace").splitlines() if path else ():
        if line.count(":") >= fields - 1 and line.split(":")[2].isdecimal():
            yield line.split(":")
