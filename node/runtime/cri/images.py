"""Maps image names to commands, for containers that run on the node's files. Pure.

A name is looked up as written, then without tag and digest, then also without the default
registries. Without a matching entry, the container's own command runs on the node:

    image "python:3.12"               official: `python3`
    image "docker.io/library/busybox" official: `sh`
    image "example.com/shop:7"        the container's `command`; without one it cannot run

As in a container engine, a container's `command` replaces the image's whole command, and its `args`
replace only the image's arguments. In addition, `$(NAME)` in a configured command expands to the
container's variable, and `$$` to a dollar sign, so a mapped image can bind `$(POD_IP)`.
"""

import re
from collections.abc import Mapping, Sequence
from types import MappingProxyType

from podling.node.images.mapped_images import MappedImage
from podling.node.runtime.official_images.catalogue import IMAGES, OfficialImage

_VARIABLE = re.compile(r"\$(?:\$|\(([^()]*)\))")

_IMPLIED = ("docker.io/library/", "docker.io/", "library/", "registry.k8s.io/", "k8s.gcr.io/")

# The grammar of image references (distribution/reference), as far as it refuses nonsense.
_REFERENCE = re.compile(
    r"(?:[A-Za-z0-9][A-Za-z0-9.-]*(?::[0-9]+)?/)?"
    r"[a-z0-9]+(?:(?:[._/]|__|-+)[a-z0-9]+)*"
    r"(?::[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?"
    r"(?:@[a-z0-9]+:[0-9a-f]{32,})?"
)


class NoCommand(Exception):
    """Neither the image nor the container names a command; the message says how to fix that."""


class ImageTable:
    """The image-to-command mappings of a node: configured ones first, then official images."""

    def __init__(self, configured: Mapping[str, Sequence[str]]) -> None:
        """`configured` maps image names, with or without tag, to commands with their arguments.

        It is read on every call, so it may change over time.
        """
        self._configured = configured

    def mapped_name(self, image: str) -> str:
        """Return the name of the mapping that applies to an image, or an empty string."""
        mapped = set(self._configured)  # Each access may look at a file.
        return next((name for name in _spellings(image) if name in mapped), "")

    def mapped(self, image: str) -> MappedImage:
        """Return the command that is configured for an image, or an empty one."""
        found = self._configured.get(self.mapped_name(image), ())
        return found if isinstance(found, MappedImage) else MappedImage(found)

    def paths(self, image: str, variables: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
        """The commands that the image's program paths stand for, filled with `variables`."""
        return {
            path: tuple(_filled(word, variables) for word in command)
            for path, command in self.mapped(image).paths.items()
        }

    def official(self, image: str) -> OfficialImage | None:
        """Return the official image of this name, or None if there is none or the name is
        mapped.
        """
        found = next((IMAGES[name] for name in _spellings(image) if name in IMAGES), None)
        return None if found is None or self.mapped(image) else found

    def argv(
        self,
        image: str,
        command: Sequence[str],
        args: Sequence[str],
        variables: Mapping[str, str] = MappingProxyType({}),
    ) -> tuple[str, ...]:
        """Return a container's argv, expanding `variables` in the image's command. Raises
        NoCommand.
        """
        if command:
            return (*command, *args)
        mapped = self.mapped(image)
        if mapped and (len(mapped) or args):
            variables = {**mapped.env, **variables}
            return (*(_filled(word, variables) for word in mapped), *args)
        found = self.official(image)
        if found is None:
            raise NoCommand(
                f'image "{image}" has no command on this node, and the container has none '
                f'of its own: give the container a "command", or see: podling image map --help'
            )
        return (*found.entrypoint, *(args or found.command))


def _filled(word: str, variables: Mapping[str, str]) -> str:
    """`word` with its references replaced; one to an unknown variable stays as it is."""

    def replace(match: re.Match[str]) -> str:
        name = match.group(1)
        return "$" if name is None else variables.get(name, match.group(0))

    return _VARIABLE.sub(replace, word)


def is_valid(image: str) -> bool:
    return len(image) <= 1000 and _REFERENCE.fullmatch(image) is not None


def _spellings(image: str) -> list[str]:
    bare = image.partition("@")[0]
    head, slash, tail = bare.rpartition("/")
    repository = head + slash + tail.partition(":")[0]
    found = [image, bare, repository]
    for prefix in _IMPLIED:
        found += [name.removeprefix(prefix) for name in (bare, repository)]
    return found
