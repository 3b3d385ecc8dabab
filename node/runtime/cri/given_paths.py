"""Decides which of the user's files a container on the node's files is given.

They follow from the node's PATH and from the image, which are the user's own choices. A pod adds
only its volumes, which admission can judge. Its command, variables and working directory add
nothing, not even through a `$(NAME)` in the mapped command.

A mapped program sees the node's files outside the homes. Packed code and stand-ins see only the
system's there. None of them sees a backup.

The image of a confined pod is not the user's choice, and adds only one of the node's own Pythons.
"""

import contextlib
import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from os.path import realpath
from pathlib import Path
from typing import Final

from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import open_folders, system_paths
from podling.node.runtime.cri import confinement, linux_capabilities
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.cri.packed_images import PackedImage
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.installations import Search
from podling.node.runtime.shim.isolation import backup_places, homes
from podling.node.runtime.shim.isolation.mount_plan import (
    KERNEL,
    PRIVATE,
    is_among,
    is_in,
    outermost,
)
from podling.node.runtime.shim.protocol import Grants

_SEPARATORS: Final = re.compile(r"[\s:=,;'\"<>|&()]+|^-\w(?=/)")
_SEARCHES_MAX: Final = 64


class GivenPaths:
    """The paths that one node gives its containers."""

    def __init__(self, mappings: ImageTable, search_path: str) -> None:
        """`search_path` is the PATH of containers that run on the node's files."""
        self.homes = homes.find()
        self._mappings = mappings
        self._search_path = search_path
        self._searches: dict[object, Search] = {}

    def check_confined(self, wanted: str | PackedImage, is_limited: bool = False) -> None:
        """Raise CriError if an image would bring files of the user's into a confined pod."""
        if isinstance(wanted, str):
            if self._mappings.mapped_name(wanted):
                raise confinement.refusal(f'run the image "{wanted}", which is mapped on this node')
        elif wanted.settings.paths:
            raise confinement.refusal("run code that was packed with --path")
        elif wanted.interpreter and self._is_private(wanted.interpreter, is_limited):
            of_node = self._current(None) or self._search_node()
            if not is_among(wanted.interpreter, {*of_node.paths, realpath(sys.base_prefix)}):
                text = f"use {wanted.interpreter}, which is not on the PATH of `podling up`"
                raise confinement.refusal(text)

    def of_image(
        self,
        wanted: str | PackedImage,
        program: str = "",
        is_confined: bool = False,
        is_limited: bool = False,
    ) -> Grants:
        """Return what every container of a packed image, or of an image name, gets.

        `program` is that of a stand-in, if the node's PATH leads to another version. Only the
        container of an earlier release's deploy is not `is_limited`.
        """
        image = self._mappings.mapped(wanted) if isinstance(wanted, str) else wanted
        of_node = self._current(None) or self._search_node()
        if isinstance(image, PackedImage) and is_confined:
            own = self._current(image.interpreter) or self._search_python(image.interpreter)
            foreign = of_node.editable | own.editable
        elif isinstance(image, PackedImage):
            own = self._current(image.stored.id) or self._search_packed(image)
            foreign = of_node.editable | own.editable
        else:
            key = (program, image.project, image.venv, *_words(image))
            own = self._current(key) or self._search_mapped(key, image, program)
            foreign = {each for each in of_node.editable if not is_among(each, own.paths)}
        paths = of_node.paths | own.paths
        if is_confined:  # They are the code of other projects.
            paths -= of_node.editable | own.editable
        shown = {
            path
            for place in (*self.homes, "/tmp")
            for path in outermost(each for each in paths if each.startswith(place))
            if is_in(path, place)
        }
        grants = Grants(tuple(sorted(shown)), tuple(sorted(_variable_files(foreign))))
        is_mapped = isinstance(wanted, str) and self._mappings.mapped_name(wanted)
        if is_limited and not is_mapped:
            elsewhere = self._outside_homes(paths | self._of_system())
            return replace(grants, shown=(*grants.shown, *elsewhere), only_shown=True)
        if isinstance(image, MappedImage) and image.writable:
            return replace(grants, writable=(image.project,))
        return grants

    def without_backups(self, grants: Grants, wanted: str | PackedImage) -> Grants:
        """Hide the backups, apart from a directory of them that has since got a mapped project."""
        project = self._mappings.mapped(wanted).project if isinstance(wanted, str) else ""
        places = outermost(each for each in backup_places.known() if not is_in(project, each))
        return replace(grants, hidden=(*grants.hidden, *places))

    def _is_private(self, path: str, is_limited: bool) -> bool:
        """Whether a container sees a path only if that is given to it."""
        if is_among(path, (*self.homes, "/tmp")):
            return True
        return is_limited and not is_among(realpath(path), self._of_system())

    def _of_system(self) -> set[str]:
        search = Search(self.homes)
        for path in system_paths.find():
            search.add(path)
        return search.paths

    def _outside_homes(self, paths: Iterable[str]) -> list[str]:
        apart = (*self.homes, *KERNEL, *PRIVATE)
        return outermost(each for each in paths if not is_among(each, apart))

    def _current(self, key: object) -> Search | None:
        found = self._searches.get(key)
        return found if found and found.is_current() else None

    def _begin(self, key: object) -> Search:
        if len(self._searches) >= _SEARCHES_MAX:
            self._searches.clear()
        search = self._searches[key] = Search(self.homes)
        return search

    def _search_node(self) -> Search:
        search = self._begin(None)
        for directory in self._search_path.split(":"):
            search.add_programs_in(directory)
        return search

    def _search_mapped(self, key: object, image: MappedImage, program: str) -> Search:
        search = self._begin(key)
        if image.project:
            search.add_project(image.project)
        if image.venv:
            search.add_environment(image.venv)
        for path in filter(None, (program, *_named(image, image.project))):
            search.add_named(path)
        return search

    def _search_python(self, interpreter: str) -> Search:
        search = self._begin(interpreter)
        search.add_named(interpreter)
        return search

    def _search_packed(self, image: PackedImage) -> Search:
        search = self._begin(image.stored.id)
        for path in (image.interpreter, *_named(image.settings, "")):
            search.add_named(path)
        if image.python:
            search.add_editable(str(image.environments[image.python.venv]), is_packed=True)
        return search


def of_container(
    grants: Grants, record: ContainerRecord, sandbox: SandboxRecord, mounts: Sequence[cri.Mount]
) -> Grants:
    """Add what a pod gives. `mounts` are as it asked for them, before any became a link."""
    security = record.config.linux.security_context
    is_restricted = security.no_new_privs and linux_capabilities.kept(security) <= {
        "NET_BIND_SERVICE"
    }
    volumes = [each for each in mounts if each.host_path and not sandbox.isolated]
    devices = () if sandbox.isolated else record.config.devices
    return replace(
        grants,
        read_only=tuple(realpath(each.host_path) for each in volumes if each.readonly),
        writable=(
            *grants.writable,
            *(realpath(each.host_path) for each in volumes if not each.readonly),
            *(realpath(each.host_path) for each in devices),
        ),
        is_restricted=is_restricted or confinement.applies(sandbox),
    )


def with_own_directories(
    grants: Grants, sandbox: SandboxRecord, folder: Path, changes: Sequence[Path]
) -> Grants:
    """Return what the shim gets. `folder` is the sandbox's, and `changes` are the container's."""
    if sandbox.isolated:
        return grants
    pids = sandbox.config.linux.security_context.namespace_options.pid
    own = (folder / "work", folder / "tmp", folder / open_folders.LINK, *changes)
    writable = (*grants.writable, *map(realpath, own))
    return replace(grants, writable=writable, signals_others=pids != cri.CONTAINER)


def _words(image: MappedImage) -> tuple[str, ...]:
    programs = (word for command in image.paths.values() for word in command)
    return (*image, *programs, *image.env.values())


def _named(image: MappedImage, project: str) -> Iterator[str]:
    """Yield each word of a mapping that may be a path, and such parts of a word."""
    for word in _words(image):
        for part in {word, word.partition("=")[2], *_SEPARATORS.split(word)}:
            if part.startswith("/") or (project and part.split("/")[0] == ".."):
                yield os.path.join(project, part)


def _variable_files(projects: Iterable[str]) -> Iterator[str]:
    """Yield the `.env` files of projects, which nobody needs in order to import their code."""
    for project in projects:
        with contextlib.suppress(OSError):
            for name in os.listdir(project):
                if name.startswith(".env") and os.path.isfile(f"{project}/{name}"):
                    yield f"{project}/{name}"
