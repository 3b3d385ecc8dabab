"""Runs a packed project on the node's files, as a mapped image whose project is in the store.

With a mount namespace, the project and each environment are copy-on-write mounts in /app. Without
one, the container gets a copy in its own directory, and /app is relocated there in its commands and
variables. The environments of a copy are hard links, because they are large.

An overlay does not serve for code that has two paths, is read-only or belongs to another user than
root. A copy is mounted then, which consists of hard links if nobody can write to it.
"""

import json
import os
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

from podling.aiokit.files import durable_files
from podling.aiokit.files.file_trees import remove_tree
from podling.node import container_notes, os_text, rootless
from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage, substitute
from podling.node.runtime.cri import (
    code_places,
    container_process,
    kept_files,
    mapped_containers,
    mapped_projects,
    packed_volumes,
    volume_filling,
)
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.images import ImageTable, NoCommand
from podling.node.runtime.cri.packed_images import PackedImage
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.official_images.relocation import Relocation
from podling.node.runtime.packed_label import APP, OF_MACHINE, PROGRAMS


class PackedContainer:
    """Sets up one container, changing its record in place."""

    def __init__(self, image: PackedImage, record: ContainerRecord, sandbox: SandboxRecord) -> None:
        """Settle the container's user, on which the place of its directory depends."""
        self._image = image
        self._record = record
        self._config = record.config
        self._sandbox = sandbox
        self._places = code_places.of(record.config)
        self._is_read_only = container_notes.CODE_READ_ONLY in record.config.annotations
        self._kept: Path | None = None
        if rootless.is_real_root() or sandbox.isolated:
            mapped_containers.set_user(image.settings, record.config)

    def prepare(self, folder: Path, kept: Path | None = None) -> None:
        """Complete the record, and fill the new directory `folder`, which may take seconds.

        A writable copy of the code lies in `kept`, if that is given. Raises CriError and OSError.
        """
        config, python = self._config, self._image.python
        if user := config.linux.security_context.run_as_username:
            raise CriError("invalid_argument", f'no image in which to look up the user "{user}"')
        self._record.as_node_user = rootless.is_active()
        code = self._places[0]
        self._check_place(Path(code))
        self._record.venv = f"{code}/{python.venv}" if python else ""
        config.working_dir = config.working_dir or code
        mapped_containers.set_variables(self._image.settings, config)
        folders = (it for at, it in PROGRAMS.items() if at in self._image.environments)
        if first := ":".join(f"{code}/{each}" for each in folders):
            own = container_process.variables(config).get("PATH", self._image.search_path)
            config.envs.add(key="PATH", value=os.fsencode(f"{first}:{own}"))
        folder.mkdir(parents=True)
        folder.chmod(0o755)
        if kept and not self._is_read_only:
            self._kept = kept / kept_files.CODE
        if self._sandbox.isolated:
            code_places.mirror_mounts(self._record)
            self._set_command(
                lambda paths: mapped_containers.mount_paths(paths, config, folder, APP)
            )
            self._mount(folder)
        else:
            self._set_command(dict)
            self._relocate(self._kept or folder)

    def _check_place(self, code: Path) -> None:
        above = [
            each for each in map(code_places.target, self._config.mounts) if each in code.parents
        ]
        if Path(self._image.interpreter).is_relative_to(code) and code != Path(APP):
            problem = f"it would hide {self._image.interpreter}"
        elif above and len(self._places) > 1 and not self._is_read_only:
            problem = f"what is written to it would not reach the volume at {above[0]}"
        else:
            return
        raise CriError("invalid_argument", f"the packed code cannot lie at {code}: {problem}")

    def _set_command(self, provide: Callable[..., dict[str, Sequence[str]]]) -> None:
        config, record, name = self._config, self._record, self._config.image.image
        table = ImageTable({name: self._image.settings})
        variables = container_process.variables(config)
        command, args = ([*map(os_text.of_bytes, words)] for words in (config.command, config.args))
        try:
            record.argv = table.argv(name, command, args, variables)
        except NoCommand:
            text = f'"{name}" was packed without a command: give the container a "command"'
            raise CriError("invalid_argument", text) from None
        record.program_paths = provide(table.paths(name, variables))
        if command or len(self._image.settings) == 0:
            record.argv = substitute(record.argv, record.program_paths)

    def _mount(self, folder: Path) -> None:
        config, image = self._config, self._image
        volumes = [*map(code_places.target, config.mounts)]
        options = self._sandbox.config.linux.security_context.namespace_options
        # The shim makes no overlays for a pod with a user namespace.
        has_overlays = not (
            options.HasField("userns_options") and options.userns_options.mode == cri.POD
        )
        read_only = self._is_read_only or config.linux.security_context.readonly_rootfs
        is_of_other = rootless.is_real_root() and container_process.other_user(self._record)
        is_plain = len(self._places) == 1 and not self._is_read_only
        project = image.project
        if not has_overlays or not is_plain or (is_of_other and not read_only):
            shares = (
                has_overlays and read_only
            )  # Otherwise hard links would let it change the store.
            project = self._copy(folder, shares, None if has_overlays else shutil.copy2)
            self._make_mount_points(project)
        layered = []
        for place in self._places:
            sources = {place: project}
            if has_overlays:
                sources |= {f"{place}/{name}": path for name, path in image.environments.items()}
            inside = [each for each in volumes if each.is_relative_to(place)]
            for path, source in sources.items():
                if any(map(Path(path).is_relative_to, inside)):
                    continue  # A volume hides what an image has at its path.
                is_layered = has_overlays and (is_plain or path != place)
                layered += [path] if is_layered else []
                # If an overlay fails, the store must still be safe.
                config.mounts.add(
                    container_path=path, host_path=str(source), readonly=is_layered or read_only
                )
        config.annotations[container_notes.COPY_ON_WRITE] = json.dumps(layered)
        if image.python:
            self._mount_python(folder, image.python.venv, volumes)

    def _mount_python(self, folder: Path, venv: str, volumes: Sequence[Path]) -> None:
        config = self._config
        filled = {*map(Path, volume_filling.sources(config))}
        hiding = [each for each in volumes if each not in filled]
        own = self._link_python(folder / OF_MACHINE)
        for place in self._places:
            path = Path(place, venv)
            if not any(path.is_relative_to(each) and each.is_relative_to(place) for each in hiding):
                target = str(path / OF_MACHINE)
                config.mounts.add(container_path=target, host_path=str(own), readonly=True)
        mapped_projects.mount(MappedImage(), config, folder, python_of=str(own))

    def _make_mount_points(self, copy: Path) -> None:
        config = self._config
        points = dict.fromkeys(map(Path, self._image.environments), True)
        for place in self._places:
            points |= code_places.mount_points(config.mounts, self._record.image_volumes, place)
        directory = Path(config.working_dir)
        if place := next(filter(directory.is_relative_to, self._places), ""):
            points[directory.relative_to(place)] = True
        if Path(APP) in Path(self._places[0]).parents:
            points[Path(self._places[0]).relative_to(APP)] = True
        code_places.make_mount_points(copy, points)

    def _relocate(self, folder: Path) -> None:
        config, record = self._config, self._record
        app = self._copy(folder, False, _link_or_copy)
        if Path(APP) in (code := Path(self._places[0])).parents:
            text = f'isolation level "process" cannot put packed code at {code}, which is in {APP}'
            raise CriError("invalid_argument", text)
        if len(self._places) > 1:
            link = folder / code.relative_to("/")
            _check_way(folder, link.parent)
            link.parent.mkdir(parents=True, exist_ok=True)
            _clear(link)
            link.symlink_to(app)
        if self._image.python:
            _check_way(folder, app / self._image.python.venv)
            self._link_python(app / self._image.python.venv / OF_MACHINE)
        self._link_volumes(folder)
        relocation = Relocation(str(folder), tuple(self._places))
        for entry in config.envs:
            entry.value = os.fsencode(relocation.apply(os.fsdecode(entry.value)))
        mapped_containers.point_variables_at_volumes(config)
        for name, value in relocation.variables().items():
            config.envs.add(key=name, value=os.fsencode(value))
        config.working_dir = relocation.apply(config.working_dir)
        if Path(os.path.realpath(config.working_dir)).is_relative_to(app.resolve()):
            os.makedirs(config.working_dir, exist_ok=True)
        if self._is_read_only:
            packed_volumes.forbid_writing(app)
            config.linux.security_context.capabilities.drop_capabilities.append("DAC_OVERRIDE")
        record.venv = relocation.apply(record.venv)
        record.argv = tuple(map(relocation.apply, record.argv))
        record.program_paths = {
            relocation.apply(path): tuple(map(relocation.apply, words))
            for path, words in record.program_paths.items()
        }

    def _link_volumes(self, folder: Path) -> None:
        """Replace the mounts in /app by links. One in another stays, and the shim refuses it."""
        for mount in sorted(self._config.mounts, key=lambda each: each.container_path):
            target = code_places.target(mount)
            if target.is_relative_to(self._places[0]):
                target = APP / target.relative_to(self._places[0])
            path = folder.resolve() / target.relative_to("/")
            if (
                mount.host_path
                and Path(APP) in target.parents
                and path.parent.resolve() == path.parent
            ):
                _clear(path)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.symlink_to(mount.host_path)
                self._config.mounts.remove(mount)

    def _copy(
        self, folder: Path, shares: bool, copy_of_environment: Callable[[str, str], object] | None
    ) -> Path:
        """Copy the project, with `shares` as hard links, and its environments if told how."""
        if self._kept is None or shares:
            return self._new_copy(folder, shares, copy_of_environment)
        if not self._kept.exists():
            # Later starts trust it, so it gets its name only when all of it is on disk.
            unfinished = self._kept.with_suffix(".new")
            remove_tree(unfinished)
            self._new_copy(unfinished, shares, copy_of_environment)
            durable_files.sync_file_system(unfinished)
            unfinished.rename(self._kept)
            durable_files.sync_folder(self._kept.parent)
        _check_way(self._kept, app := self._kept / APP.lstrip("/"))
        return app

    def _new_copy(
        self, folder: Path, shares: bool, copy_of_environment: Callable[[str, str], object] | None
    ) -> Path:
        app = folder / APP.lstrip("/")
        copy = _link_or_copy if shares else shutil.copy2
        shutil.copytree(self._image.project, app, symlinks=True, copy_function=copy)
        user = container_process.identity(self._record)
        if rootless.is_real_root() and user and not shares:
            for path in packed_volumes.entries(app):
                os.lchown(path, user.uid, user.gid)
        if copy_of_environment is None:
            return app
        for place, source in self._image.environments.items():
            if (app / place).resolve() != app.resolve() / place:
                raise CriError("invalid_argument", f"the image has a link on the way to {place}")
            _clear(app / place)
            shutil.copytree(source, app / place, True, copy_function=copy_of_environment)
        return app

    def _link_python(self, folder: Path) -> Path:
        """Write the part of the virtual environment that depends on the machine."""
        python, interpreter = self._image.python, self._image.interpreter
        system = "true" if python and python.system_packages else "false"
        settings = (
            f"home = {os.path.dirname(interpreter)}\ninclude-system-site-packages = {system}\n"
        )
        _clear(folder)
        (folder / "bin").mkdir(parents=True)
        (folder / "bin/python").symlink_to(interpreter)
        (folder / "pyvenv.cfg").write_bytes(os.fsencode(settings))
        for name, mode in (("", 0o755), ("bin", 0o755), ("pyvenv.cfg", 0o644)):
            (folder / name).chmod(mode)
        return folder


def _check_way(top: Path, path: Path) -> None:
    """Raise CriError if an earlier container has put a link on the way from `top` to `path`."""
    if path.resolve() != top.resolve() / path.relative_to(top):
        text = (
            f"the container has put a link on the way to /{path.relative_to(top)}; delete its pod"
        )
        raise CriError("invalid_argument", text)


def _clear(path: Path) -> None:
    """Remove what an image has at a path, as a mount would hide it. It may hold links."""
    if path.is_dir() and not path.is_symlink():
        remove_tree(path)
    path.unlink(missing_ok=True)


def _link_or_copy(source: str, target: str) -> None:
    if source.endswith(".pth") or "editable" in os.path.basename(source):
        shutil.copy2(source, target)  # The store's decide which paths later containers are given.
        return
    try:
        os.link(source, target)
    except OSError:  # The container's directory may be on another disk.
        shutil.copy2(source, target)
