"""Decides what an image name means on this node. The first matching row applies.

| The name is | A container of it |
| --- | --- |
| in the store, and the level is not `process` | sees the image's files, and runs its command |
| mapped by `podling image map` | runs that program of the node |
| `pause`, `busybox` or `python` without a tag; no mirror of `*` | runs programs of the node |
| an official image, and the node is not root | the same: those images change users as they start |
| any other, and the level is not `process` | makes the kubelet pull it |

An image that is not pulled, also if its registry is unreachable, runs on the node's files: as a
stand-in if it is one of `official_images`, or else by the container's own command. That never
happens for an image whose manifest was found, however its pull fails then or later.

Under an image policy, the store has only the images that the policy accepts, and nothing runs on
the node's files unless the rule for its name says `local`.
"""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from podling.node.cripb import api_pb2 as cri
from podling.node.images import references, users
from podling.node.images.descriptors import InvalidImage
from podling.node.images.image_policy import ImageRefused
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.mapped_images import substitute
from podling.node.images.pulling import Puller
from podling.node.images.references import InvalidReference
from podling.node.images.registry import ImageNotFound, RegistryError, RegistryUnreachable
from podling.node.isolation_levels import PROCESS
from podling.node.runtime.cri import container_process, mapped_containers
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.images import ImageTable, NoCommand
from podling.node.runtime.cri.records import ContainerImage, ContainerRecord, SandboxRecord
from podling.node.runtime.official_images.stand_in import NotInstalled, StandIn, find_program

OUT_OF_REACH: Final = 60.0
"""Seconds for which an unreachable registry is not contacted again."""


class ContainerImages:
    """Resolves image names to pulled images, or to programs of the node that stand in for them."""

    def __init__(
        self,
        programs: ImageTable,
        store: ImageStore,
        puller: Puller,
        own_roots: Callable[[], bool],
        search_path: str,
    ) -> None:
        """`own_roots` says whether any isolation level of this node gives a container its own root
        file system.

        `search_path`: the PATH of containers that run on the node's files.
        """
        self._programs = programs
        self._store = store
        self._puller = puller
        self._policy = puller.settings.policy
        self._own_roots = own_roots
        self._search_path = search_path
        self._substitutes: dict[str, tuple[float, str]] = {}
        """For each image that could not be pulled, the time of the next attempt and the reason."""
        self._out_of_reach: dict[str, tuple[float, str]] = {}
        """For each unreachable registry, the time of the next attempt and the reason."""

    def find(self, name: str, level: str = "") -> Image | None:
        """Return the stored image of this name, if the isolation level (or the default) can run
        one.
        """
        return self._store.find(name, self._policy) if self._has_roots(level) else None

    def is_program(self, name: str, level: str) -> bool:
        """Whether containers of this image run on the node's files, unless it is in the store."""
        if not self._policy.is_local(name):
            return False
        if not self._is_pulled(name, level):
            return True
        return bool(_unexpired(self._substitutes, name)) and not self._is_incomplete(name, level)

    def substitution(self, name: str) -> str:
        """Return why an image could not be pulled and runs on the node's files instead, or ""."""
        return self._substitutes.get(name, (0.0, ""))[1]

    def user(self, name: str) -> int:
        """Return the default UID of a container that runs on the node's files."""
        uid = self._programs.mapped(name).uid
        return os.getuid() if uid is None else uid

    def stand_in(self, name: str) -> str:
        """The path of the node's program for an official image; empty if there is none."""
        official = self._programs.official(name)
        try:
            return (
                find_program(official, name, self._search_path)
                if official and official.packages
                else ""
            )
        except NotInstalled:
            return ""

    async def pull(self, name: str, level: str, credentials: Credentials) -> Image | None:
        """Pull an image, or return None if it runs on the node's files. Raises CriError."""
        if not self._is_pulled(name, level):
            self._check_local(name)
            return self.find(name, level)
        loop = asyncio.get_running_loop()
        try:
            reference = references.parse(name)
            self._policy.require(reference)
            reason = _unexpired(self._out_of_reach, reference.registry)
            if not reason or self._puller.is_incomplete(reference):
                self._substitutes.pop(name, None)
                return await self._puller.pull(reference, credentials, for_pod=True)
        except RegistryUnreachable as error:
            # Without the name of this image: it is the reason for others too.
            reason = str(error).partition(": ")[2]
            self._out_of_reach[reference.registry] = loop.time() + OUT_OF_REACH, reason
        except ImageNotFound as error:
            if self._logins(name, level) or not self._policy.is_local(name):
                raise CriError("not_found", str(error)) from None
            if os.getuid() == 0:
                remedy = f"podling image map {name} -- COMMAND"
                text = f"{error}; to run a program of this machine under that name: {remedy}"
                raise CriError("not_found", text) from None
            reason = str(error)  # An ordinary user may run any command under a made-up name.
        except (ImageRefused, InvalidImage, InvalidReference, RegistryError, OSError) as error:
            raise CriError("unknown", f'failed to pull image "{name}": {error}') from None
        stored, logins = self.find(name, level), self._logins(name, level)
        is_foreign = logins and credentials.fingerprint(reference) not in logins
        if is_foreign or not (stored or self._policy.is_local(name)):
            raise CriError("unknown", f'failed to pull image "{name}": {reason}')
        self._substitutes[name] = loop.time() + OUT_OF_REACH, reason
        return stored

    def apply(self, record: ContainerRecord, sandbox: SandboxRecord, directory: Path) -> None:
        """Complete a new container's record with the settings of its images. Raises CriError,
        OSError.

        `directory` is for files of this container alone, and does not exist yet.
        """
        config = record.config
        record.image_volumes = {
            mount.container_path: self._layers(mount, sandbox.level)
            for mount in config.mounts
            if mount.image.image
        }
        command, args = (
            [*map(container_process.text, words)] for words in (config.command, config.args)
        )
        name = config.image.image
        if image := self.find(name, sandbox.level):
            # The kubelet has checked the pod's right to the image that had the name a moment ago.
            if config.image.image_ref not in ("", image.id) and image.logins(name):
                raise CriError("not_found", f'ErrImagePull: image "{name}" has just been replaced')
            record.argv = (
                (*command, *args)
                if command
                else (*image.config.entrypoint, *(args or image.config.command))
            )
            if not record.argv:
                raise CriError("invalid_argument", "no command specified")
            record.image = _container_image(image, config)
            return
        self._check_local(name, "ErrImagePull: ")
        if self._is_incomplete(name, sandbox.level):
            raise CriError("not_found", f'ErrImagePull: image "{name}" was not pulled completely')
        if user := config.linux.security_context.run_as_username:
            raise CriError("invalid_argument", f'no image in which to look up the user "{user}"')
        try:
            record.argv = self._programs.argv(
                name, command, args, container_process.variables(config)
            )
            if self._programs.mapped(name):
                self._apply_mapped(record, sandbox, directory)
            elif official := self._programs.official(name):
                stand_in = StandIn(official, config, directory, self._search_path)
                if sandbox.isolated:
                    stand_in.mount()
                else:
                    record.argv = stand_in.relocate(record.argv)
        except (NoCommand, NotInstalled) as error:
            reasons = "; ".join(filter(None, (self.substitution(name), str(error))))
            raise CriError("not_found", f"ErrImagePull: {reasons}") from None

    def hold(self, record: ContainerRecord, path: Path) -> None:
        """Protect the files of a container's images from removal while the file `path` exists."""
        names = [
            record.image.id if record.image else "",
            *(mount.image.image for mount in record.config.mounts),
        ]
        for image in filter(None, map(self.find, filter(None, names))):
            self._store.hold(image, path)

    def _apply_mapped(self, record: ContainerRecord, sandbox: SandboxRecord, folder: Path) -> None:
        config, name = record.config, record.config.image.image
        # Without root, only a user namespace can show another user.
        if os.getuid() == 0 or sandbox.isolated:
            mapped_containers.set_user(self._programs.mapped(name), config)
        paths = self._programs.paths(name, container_process.variables(config))
        record.program_paths = (
            mapped_containers.mount_paths(paths, config, folder) if sandbox.isolated else paths
        )
        if config.command:
            record.argv = substitute(record.argv, record.program_paths)

    def _logins(self, name: str, level: str) -> tuple[str, ...]:
        stored = self.find(name, level)
        return stored.logins(name) if stored else ()

    def _check_local(self, name: str, prefix: str = "") -> None:
        """Raise CriError unless programs of the node may run under an image name."""
        if not self._policy.is_local(name):
            raise CriError(
                "not_found",
                f'{prefix}the image policy refuses "{name}": this container would run programs of '
                "the node instead of that image, which takes a rule with `local: true`",
            )

    def _has_roots(self, level: str) -> bool:
        return level != PROCESS and self._own_roots()

    def _is_pulled(self, name: str, level: str) -> bool:
        if not self._policy.is_local(name):
            return self._has_roots(level)
        if not self._has_roots(level) or self._programs.mapped(name):
            return False
        official = self._programs.official(name)
        if official is None:
            return True
        at_once = official.name == "pause" or name in ("busybox", "python")
        return os.getuid() == 0 and (not at_once or self._puller.settings.mirrors_all)

    def _is_incomplete(self, name: str, level: str) -> bool:
        try:
            reference = references.parse(name)
        except InvalidReference:
            return False
        return self._is_pulled(name, level) and self._puller.is_incomplete(reference)

    def _layers(self, mount: cri.Mount, level: str) -> list[str]:
        """Return the layers of an image volume, and record the image's ID in `mount`."""
        image = self.find(mount.image.image, level)
        if image is None:
            text = f'the image of a volume has no files on this node at isolation level "{level}"'
            raise CriError("not_found", f"ErrImagePull: {text}")
        if not any(os.path.lexists(layer / mount.image_sub_path) for layer in image.layers):
            text = f'the image has no subPath "{mount.image_sub_path}"'
            raise CriError("invalid_argument", f"ImageVolumeMountFailed: {text}")
        mount.image.image_ref = image.id
        return [*map(str, image.layers)]


def _container_image(image: Image, config: cri.ContainerConfig) -> ContainerImage:
    container_process.stop_signal(config, image.config.stop_signal)  # Else it could not be stopped.
    try:
        user = users.find_user(
            image.layers, container_process.user_name(config) or image.config.user
        )
    except InvalidImage as error:
        raise CriError("unknown", str(error)) from None
    return ContainerImage(
        image.id,
        tuple(map(str, image.layers)),
        image.config.environment,
        image.config.working_directory,
        image.config.stop_signal,
        user,
        image.config.volumes,
        image.repo_digest(config.image.image),
    )


def _unexpired(reasons: dict[str, tuple[float, str]], key: str) -> str:
    until, reason = reasons.get(key, (0.0, ""))
    return reason if asyncio.get_running_loop().time() < until else ""
