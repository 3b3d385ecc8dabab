"""Makes a container that runs on the node's files look like one of an official image.

The image's own files are written to a small root for each container. With a mount namespace they
are mounted at their paths. Without one, volumes are linked into that root, and the paths in the
command, the environment and the server's configuration are relocated to it; a volume that none of
these names stays a mount, which the shim refuses.
"""

import glob
import itertools
import json
import os
import re
import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePath
from typing import Final

from podling.aiokit.files.file_trees import remove_tree, walk
from podling.aiokit.system import os_errors
from podling.node import container_notes, rootless
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images import data_directories
from podling.node.runtime.official_images.catalogue import OfficialImage
from podling.node.runtime.official_images.relocation import Relocation

FILES: Final = Path(__file__).with_name("files")
BIN: Final = "/run/podling/bin"
"""The path of the image's `bin` directory in a container with a mount namespace."""
SBIN: Final = "/usr/local/sbin:/usr/sbin:/sbin"
"""The directories that hold server programs, which an ordinary user's PATH lacks."""


class NotInstalled(Exception):
    """The node lacks the program; the text says what to install."""


def find_program(image: OfficialImage, name: str, search_path: str) -> str:
    """Return the path of an image's main program, or "" if it needs none. Raises NotInstalled.

    Among several installed versions, it picks the one in the tag of `name`, or else the newest.
    """
    wanted = _numbers(name.partition(":")[2])[:1]
    for pattern in image.programs:
        if "*" in pattern and (versions := glob.glob(pattern)):
            return max(versions, key=lambda path: (_numbers(path) == wanted, _numbers(path)))
        if found := shutil.which(pattern, path=f"{search_path}:{SBIN}"):
            return found
    if image.packages is None:
        return ""
    raise NotInstalled(
        f'image "{name}" runs as a program of this node, which has no {image.name}: install it '
        f"(apt install {image.packages[0]}, or dnf install {image.packages[1]})"
    )


class StandIn:
    """Sets up one container as a stand-in for an official image, changing its config in place."""

    def __init__(
        self,
        image: OfficialImage,
        config: cri.ContainerConfig,
        root: Path,
        search_path: str,
        other_version: str = "",
    ) -> None:
        """`root` is a new directory for the image's files, and `other_version` a program to run in
        place of the node's usual one. Raises NotInstalled.
        """
        self._image = image
        self._config = config
        self._root = root
        self._search_path = search_path
        self._program = other_version or find_program(image, config.image.image, search_path)
        self._commands = image.commands if other_version else ()
        self._own = (*image.directories, *image.volumes)
        security = config.linux.security_context
        self._user = (
            security.run_as_user.value
            if security.HasField("run_as_user")
            else rootless.machine_uid()
        )
        config.working_dir = config.working_dir or image.working_directory
        if image.stop_signal and not config.stop_signal:
            config.stop_signal = cri.Signal.Value(image.stop_signal)
        if image.data_variable:
            volumes = {mount.container_path: mount.host_path for mount in config.mounts}
            self._add_variables({image.data_variable: data_directories.choose(image, volumes)})
        self._add_variables(image.environment)

    def mount(self) -> None:
        """Prepare a container that has a mount namespace. Raises OSError."""
        self._write_files(Relocation())
        sources = {path: path for path in (*self._own, *self._write_accounts())}
        # These directories are written anew for each start, so only a layer over them can be kept.
        is_kept = container_notes.KEPT_FILES in self._config.annotations
        layered = [*self._image.directories] if is_kept and self._image.configuration else []
        if self._at("/bin").exists():
            sources[BIN] = "/bin"
            if _forbids_programs(self._root):  # An overlay's files can run, as an image's do.
                layered.append(BIN)
        self._finish(BIN)
        taken = [os.path.realpath(mount.container_path) for mount in self._config.mounts]
        read_only = self._config.linux.security_context.readonly_rootfs
        if layered := [it for it in layered if not _is_below(os.path.realpath(it), taken)]:
            self._config.annotations[container_notes.COPY_ON_WRITE] = json.dumps(layered)
        for target, source in sources.items():
            if target == BIN or not _is_below(os.path.realpath(target), taken):
                self._config.mounts.add(
                    container_path=target,
                    host_path=str(self._at(source)),
                    readonly=read_only and target not in self._image.volumes,
                )

    def relocate(self, argv: Sequence[str]) -> tuple[str, ...]:
        """Prepare a container without a mount namespace, and return its new `argv`. Raises
        OSError.
        """
        config = self._config
        values = [os.fsdecode(entry.value) for entry in config.envs]
        volumes = self._take_volumes(" ".join((*argv, *values, config.working_dir)))
        relocation = Relocation(str(self._root), (*self._own, *volumes))
        self._write_files(relocation)
        for target, source in volumes.items():
            self._place(source, target)
        for path in (
            _files(self._at(self._image.configuration)) if self._image.configuration else ()
        ):
            text = self._image.spell_out(os.fsdecode(path.read_bytes()))
            path.write_bytes(os.fsencode(relocation.apply(text)))
        for index, value in enumerate(values):
            if (moved := relocation.apply(value)) != value:
                config.envs[index].value = os.fsencode(moved)
        config.working_dir = relocation.apply(config.working_dir)
        self._add_variables({**relocation.variables(), **self._image.unisolated_environment})
        self._finish(str(self._at("/bin")))
        return tuple(map(relocation.apply, argv))

    def _take_volumes(self, text: str) -> dict[str, Path]:
        """Remove the mounts that relocation can replace; returns their sources by target."""
        taken: dict[str, Path] = {}
        for mount in sorted(self._config.mounts, key=lambda each: each.container_path):
            target = os.path.normpath(f"/{mount.container_path.lstrip('/')}")
            named = _is_below(target, self._own) or Relocation("-", (target,)).apply(text) != text
            movable = mount.host_path not in ("", target) and target not in ("/", "/bin")
            # Nothing may be written through a link: to a volume, or to the node's files.
            nested = (
                _is_below(target, (*taken, *self._image.links))
                or PurePath(target) in PurePath(self._image.configuration).parents
            )
            if named and movable and not nested:
                taken[target] = Path(mount.host_path)
                self._config.mounts.remove(mount)
        return taken

    def _place(self, source: Path, target: str) -> None:
        path = self._at(target)
        remove_tree(path)
        path.unlink(missing_ok=True)
        path.parent.mkdir(parents=True, exist_ok=True)
        if not _is_below(target, [self._image.configuration]):
            path.symlink_to(source)
        elif source.is_dir():
            shutil.copytree(
                source, path, ignore=shutil.ignore_patterns("..*"), copy_function=shutil.copyfile
            )
        else:
            shutil.copyfile(source, path)

    def _write_files(self, relocation: Relocation) -> None:
        for directory in self._own:
            self._at(directory).mkdir(parents=True, exist_ok=True)
        shipped = FILES / self._image.name
        for tree in (FILES / "shared", shipped) if shipped.is_dir() else ():
            for source in _files(tree):
                path, text = self._root / source.relative_to(tree), source.read_text()
                is_script = text.startswith("#!")
                path.parent.mkdir(parents=True, exist_ok=True)
                text = relocation.apply(text) if is_script else text
                path.write_text(text.replace("@PROGRAM@", self._program))
                path.chmod(0o755 if is_script else 0o644)
        for pattern in self._image.borrowed:
            for name in glob.glob(pattern):
                shutil.copy(name, self._at(name))
        for name, targets in self._image.links.items():
            existing = filter(
                os.path.lexists, targets.replace("@PROGRAM@", self._program).split(":")
            )
            if target := next(existing, ""):
                _link(self._at(name), target)
        for name in self._commands:
            _link(self._at(f"/bin/{name}"), self._program)

    def _write_accounts(self) -> list[str]:
        """Write passwd and group files with the node's, the image's and the container's users.

        PostgreSQL's initdb requires an entry for the user that runs it.
        """
        if self._image.account is None:
            return []
        name, number = self._image.account
        added = {
            "/etc/passwd": "".join(
                f"{name}:x:{uid}:{uid}::/:/bin/sh\n" for uid in (number, self._user or number)
            ),
            "/etc/group": f"{name}:x:{number}:\n",
        }
        self._at("/etc").mkdir(parents=True, exist_ok=True)
        for path, lines in added.items():
            self._at(path).write_bytes(Path(path).read_bytes() + lines.encode())
            self._at(path).chmod(0o644)
        return list(added)

    def _finish(self, scripts: str) -> None:
        """Hand the directories to the container's user, and put the programs on its PATH."""
        self._root.mkdir(parents=True, exist_ok=True)
        # Not `os.walk`, which looks where the symlinks to volumes lead, and would hang with them.
        below = ((each.name, each.parent) for each in walk(self._root) if each.is_directory)
        for name, parent in itertools.chain(below, [(str(self._root), None)]):
            with os_errors.naming(f"hand over {name} in", self._root):
                os.chmod(name, 0o755, dir_fd=parent)
                if rootless.is_real_root():
                    os.chown(name, self._user, -1, dir_fd=parent)
        if not self._at("/bin").exists():
            return
        self._add_variables({"PATH": self._search_path})
        path = next(entry for entry in self._config.envs if entry.key == "PATH")
        directories, beside = os.fsdecode(path.value).split(":"), os.path.dirname(self._program)
        first = [scripts] if beside in directories else [scripts, beside]
        path.value = os.fsencode(":".join(first + directories))

    def _add_variables(self, defaults: Mapping[str, str]) -> None:
        own = {entry.key for entry in self._config.envs}
        for name, value in defaults.items():
            if name not in own:
                self._config.envs.add(key=name, value=os.fsencode(value))

    def _at(self, path: str) -> Path:
        return self._root / path.lstrip("/")


def _link(path: Path, target: str) -> None:
    """Make a symlink, or a script in its place if the target needs a wrapper."""
    path.parent.mkdir(parents=True, exist_ok=True)
    wrapper = FILES / "wrappers" / path.name.rstrip("3")
    if wrapper.exists() and not _forbids_programs(path.parent):
        path.write_text(wrapper.read_text().replace("@PROGRAM@", target))
        path.chmod(0o755)
    else:
        path.symlink_to(target)


def _forbids_programs(directory: Path) -> bool:
    return bool(os.statvfs(directory).f_flag & os.ST_NOEXEC)


def _files(directory: Path) -> Iterator[Path]:
    return filter(Path.is_file, directory.rglob("*"))


def _is_below(path: str, directories: Iterable[str]) -> bool:
    return any(directory and PurePath(path).is_relative_to(directory) for directory in directories)


def _numbers(text: str) -> list[int]:
    return [int(digits) for digits in re.findall(r"\d+", text)]
