"""Decides what an image name means on this node. The first matching row applies.

| The name is | A container of it |
| --- | --- |
| that of a packed project | runs it on the node's files, or waits; see `packed_images` |
| that of an image which a deploy has built | runs it in its own files, or waits |
| a database whose stand-in has data in a volume of this container | runs that stand-in |
| in the store, and the level is not `process` | sees the image's files, and runs its command |
| mapped by `podling image map` | runs that program of the node |
| `pause`, `busybox` or `python` without a tag; no mirror of `*` | runs programs of the node |
| in the store but no copy from another machine, and the level is `process` | waits, and says why |
| an official image that switches users, and the node has one user ID | runs its stand-in |
| an official image, the node is not root, and `StandInRules.first` | the same |
| any other, and the level is not `process` | makes the kubelet pull it |

An image that is not pulled, also if its registry is unreachable, runs on the node's files if
`substitutes` allows it. That never happens once a registry has said that it has the image or that
it does not, for a container that has run the real image or could change the data of one, or with
`StandInRules.never`.

Under an image policy, the store has only the images that the policy accepts, and nothing runs on
the node's files unless the rule for its name says `local`.
"""

import asyncio
import contextlib
import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Final

from podling.aiokit.system import os_errors
from podling.node import lasting_volumes, os_text, real_images, rootless
from podling.node.cripb import api_pb2 as cri
from podling.node.images import packed_names, references
from podling.node.images.descriptors import InvalidImage
from podling.node.images.image_policy import ImageRefused
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.pulling import Puller
from podling.node.images.references import InvalidReference
from podling.node.images.registry import ImageNotFound, RegistryError, RegistryUnreachable
from podling.node.images.shared_store import SharedStore
from podling.node.isolation_levels import PROCESS
from podling.node.runtime.cri import (
    container_process,
    mapped_containers,
    stored_containers,
    substitutes,
)
from podling.node.runtime.cri.built_images import BuiltImages
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.images import ImageTable, NoCommand
from podling.node.runtime.cri.packed_images import PackedImages
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.substitutes import Choice, StandInRules, Substitutes
from podling.node.runtime.official_images import sleeping, versions, written_volumes
from podling.node.runtime.official_images.catalogue import OfficialImage
from podling.node.runtime.official_images.stand_in import NotInstalled, StandIn, find_program

OUT_OF_REACH: Final = 60.0
"""Seconds for which an unreachable registry is not contacted again."""
_PAUSE: Final = re.compile(r"[^:@]+|(registry.k8s.io|k8s.gcr.io)/pause:3\.(\d|10|4\.1|10\.1)")
"""The names of `pause` that have no tag, or one that upstream has released."""


class ContainerImages:
    """Resolves image names to pulled images, or to programs of the node that stand in for them."""

    def __init__(
        self,
        programs: ImageTable,
        store: ImageStore,
        puller: Puller,
        own_roots: Callable[[], bool],
        search_path: str,
        rules: StandInRules,
        lenient: bool,
    ) -> None:
        """`own_roots` says whether any isolation level of this node gives a container its own root
        file system.

        `search_path`: the PATH of containers that run on the node's files.
        """
        self._programs = programs
        self._store = store
        self.reading = store.reading
        self._puller = puller
        self._policy = puller.settings.policy
        self.packed = PackedImages(store, self._policy, search_path)
        self.built = BuiltImages(store, self._policy, self._has_roots)
        self._own_roots = own_roots
        self._search_path = search_path
        self._rules = rules
        self._choices = Substitutes(programs, search_path, rules)
        self._lenient = lenient
        self._substitutes: dict[str, tuple[float, str]] = {}
        """For each image that could not be pulled, the time of the next attempt and the reason."""
        self._out_of_reach: dict[str, tuple[float, str]] = {}
        """For each unreachable registry, the time of the next attempt and the reason."""

    def find(self, name: str, level: str = "") -> Image | None:
        """Return the stored image of this name, if the isolation level (or the default) can run
        one.
        """
        if packed_names.is_packed(name):
            return self.packed.find(name)
        if packed_names.is_built(name):
            return self.built.find(name, level)
        return self._store.find(name, self._policy) if self._has_roots(level) else None

    def keeps_stand_in(self, wanted: cri.ImageSpec) -> bool:
        """Whether a volume of this container has data of the stand-in for its image."""
        name = wanted.image
        volumes = lasting_volumes.of(wanted).values() if self._rules.written else ()
        return any(self._is_of_stand_in(each, name) for each in volumes) and self._is_local(name)

    def is_program(self, name: str, level: str) -> bool:
        """Whether containers of this image run on the node's files, unless it is in the store."""
        if not self._is_local(name):
            return False
        if not self._is_pulled(name, level):
            return True
        return bool(_unexpired(self._substitutes, name)) and not self._is_incomplete(name, level)

    def check_runnable(self, name: str, level: str, prefix: str = "") -> None:
        """Raise CriError if the node's files would take the place of an image in the store."""
        if self._has_roots(level) or self._programs.mapped(name) or self._is_built_in(name):
            return
        stored = None if self._prefers_stand_in(name) else self._store.find(name, self._policy)
        # What is loaded on another machine must not stop the pods that run here without it.
        if not stored or SharedStore(self._store.folder).is_copy(stored):
            return
        remedy = (
            "give the pod another RuntimeClass"
            if self._own_roots()
            else "allow user namespaces (`podling doctor` says how)"
        )
        raise CriError(
            "failed_precondition",
            f'{prefix}image "{name}" is on this node, but isolation level "process" cannot run '
            f"images: {remedy}, or run a program of this machine under that name with: "
            f"podling image map {name} -- COMMAND",
        )

    def substitution(self, name: str, level: str, *, is_kept: bool = False) -> str:
        """Return why an image could not be pulled and runs on the node's files instead, or ""."""
        if self._programs.mapped(name) or self._prefers_stand_in(name):
            return ""
        if not self._has_roots(level):
            is_known = self._programs.official(name)
            return "" if is_known else 'isolation level "process" cannot run images'
        if self._has_ids_for(name) and is_kept:
            return (
                "a volume of this container has data of the stand-in, which the image may be "
                "unable to read; to switch, export the data, and give the pod a new volume"
            )
        return self._substitutes.get(name, (0.0, ""))[1]

    async def choose(self, wanted: cri.ImageSpec) -> Choice:
        """Return what would run on the node's files for a container."""
        if not versions.of_tag(wanted.image):  # Then no program is asked for its version.
            return self._with_data(self._choices.choose(wanted), wanted)
        loop = asyncio.get_running_loop()
        choice = await loop.run_in_executor(None, self._choices.choose, wanted)
        return self._with_data(choice, wanted)

    def _with_data(self, choice: Choice, wanted: cri.ImageSpec) -> Choice:
        return replace(choice, is_allowed=choice.is_allowed or self.keeps_stand_in(wanted))

    def check_allowed(self, name: str, choice: Choice, level: str, prefix: str = "") -> None:
        """Raise CriError, with the ways on, if the chosen program may not run under the name."""
        if choice.is_allowed:
            return
        remedy = "prepare the machine for real images (podling doctor)"
        if not self._has_roots(level):
            why = 'isolation level "process" cannot run images'
            remedy = "give the pod another RuntimeClass" if self._own_roots() else remedy
        elif not self._has_ids_for(name):
            why = "it switches users, and pods have one user ID"
        elif self._prefers_stand_in(name):
            why, remedy = "stand-ins come first", "pull it (podling up --stand-ins fallback)"
        else:
            why = self.substitution(name, level) or "it is not on this node"
            remedy = "correct the name, load the image (podling image load)"
        raise CriError("not_found", prefix + substitutes.refusal(name, choice.match, why, remedy))

    async def check_installed(self, wanted: cri.ImageSpec) -> None:
        """Raise CriError if the node lacks a packed project's Python, or a stand-in's program."""
        name, official = wanted.image, self._programs.official(wanted.image)
        if packed_names.is_packed(name):
            self.packed.open(name)
        elif official and not self.find(name, wanted.runtime_handler):
            try:
                if not (await self.choose(wanted)).is_other_version:
                    find_program(official, name, self._search_path)
            except NotInstalled as error:
                raise CriError("not_found", str(error)) from None

    def ignores_sigterm(self, record: ContainerRecord) -> bool:
        """Return whether a container stands in for a PID 1 that would never get its SIGTERM."""
        return (
            record.image is None
            and record.config.linux.security_context.namespace_options.pid == cri.CONTAINER
            and sleeping.is_sleep(record.argv)
            # Not `_programs`: a container must stop even while the file of mappings is damaged.
            and _is_busybox(ImageTable({}), record.config.image.image)
            and self._rules.sleep_ignores_sigterm()
        )

    def user(self, name: str) -> int:
        """Return the default UID of a container that runs on the node's files."""
        uid = self._programs.mapped(name).uid
        if uid is not None:
            return uid
        return rootless.machine_uid() if self._runs_as_node_user(name) else os.getuid()

    def _runs_as_node_user(self, name: str) -> bool:
        """Return whether a container on the node's files must do without subordinate IDs.

        Its program may be in the user's home. A shell is not, and it often prepares a volume for
        another container, so it needs the same IDs as that one.
        """
        return rootless.is_active() and not _is_busybox(self._programs, name)

    def stand_in(self, name: str, choice: Choice) -> str:
        """Return the chosen program if it is all of an official image, unlike a shell, or ""."""
        official = self._programs.official(name)
        return choice.match.program if official and official.packages else ""

    async def pull(
        self, name: str, level: str, credentials: Credentials, *, may_fall_back: bool = True
    ) -> Image | None:
        """Pull an image, or return None if only a substitute could run. Raises CriError."""
        if not self._is_pulled(name, level):
            self._check_local(name)
            self.check_runnable(name, level)
            return self.find(name, level)
        loop = asyncio.get_running_loop()
        try:
            reference = references.parse(name)
            self._policy.require(reference)
            reason = _unexpired(self._out_of_reach, reference.registry)
            is_needed = self._puller.is_incomplete(reference) or not self._is_local(name)
            if not reason or is_needed or not (may_fall_back or self.find(name, level)):
                self._substitutes.pop(name, None)
                self._before_first_pull(name)
                return await self._puller.pull(reference, credentials, for_pod=True)
        except RegistryUnreachable as error:
            # Without the name of this image: it is the reason for others too.
            reason = str(error).partition(": ")[2]
            self._out_of_reach[reference.registry] = loop.time() + OUT_OF_REACH, reason
        except ImageNotFound as error:
            if self._logins(name, level) or not self._policy.is_local(name):
                raise CriError("not_found", str(error)) from None
            remedy = f"podling image map {name} -- COMMAND"
            text = f"{error}; to run a program of this machine under that name: {remedy}"
            raise CriError("not_found", text) from None
        except (ImageRefused, InvalidImage, InvalidReference, RegistryError, OSError) as error:
            text = f'failed to pull image "{name}": {os_errors.describe(error)}'
            raise CriError("unknown", text) from None
        stored, logins = self.find(name, level), self._logins(name, level)
        is_foreign = logins and credentials.fingerprint(reference) not in logins
        if is_foreign or not (stored or self._is_local(name)):
            raise CriError("unknown", f'failed to pull image "{name}": {reason}')
        if stored and not self._lenient:
            remedy = "to run the stored image, set imagePullPolicy: IfNotPresent"
            raise CriError("unknown", f'failed to pull image "{name}": {reason}; {remedy}')
        self._substitutes[name] = loop.time() + OUT_OF_REACH, reason
        return stored

    def apply(self, record: ContainerRecord, sandbox: SandboxRecord, directory: Path) -> None:
        """Complete a new container's record with the settings of its images. Raises CriError,
        OSError.

        `directory` is for files of this container alone, and does not exist yet.
        """
        config = record.config
        command, args = ([*map(os_text.of_bytes, words)] for words in (config.command, config.args))
        name = config.image.image
        if (image := self.find(name, sandbox.level)) and not self.keeps_stand_in(config.image):
            stored_containers.apply(image, record, command, args)
            if written := self._rules.written:
                volumes = lasting_volumes.of(config.image).values()
                written.add_real(volumes, self._programs.official(name))
            return
        self._check_substitute(config, sandbox.level)
        choice = self._with_data(self._choices.choose(config.image), config.image)
        self.check_allowed(name, choice, sandbox.level, "ErrImagePull: ")
        if user := config.linux.security_context.run_as_username:
            raise CriError("invalid_argument", f'no image in which to look up the user "{user}"')
        record.as_node_user = self._runs_as_node_user(name)
        try:
            record.argv = self._programs.argv(
                name, command, args, container_process.variables(config)
            )
            if self._programs.mapped(name):
                mapped_containers.apply(self._programs, record, sandbox, directory)
            elif official := self._programs.official(name):
                other = choice.match.program if choice.is_other_version else ""
                stand_in = StandIn(official, config, directory, self._search_path, other)
                if self._rules.written:
                    self._rules.written.add(official, config)
                if sandbox.isolated:
                    stand_in.mount()
                else:
                    record.argv = stand_in.relocate(record.argv)
        except (NoCommand, NotInstalled) as error:
            reasons = "; ".join(filter(None, (self.substitution(name, sandbox.level), str(error))))
            raise CriError("not_found", f"ErrImagePull: {reasons}") from None
        if not self._programs.mapped(name):
            self._choices.note(name, choice)

    def apply_volumes(self, record: ContainerRecord, sandbox: SandboxRecord) -> None:
        """Find the layers of the image volumes of a new container. Raises CriError."""
        record.image_volumes = {
            mount.container_path: self._layers(mount, sandbox.level)
            for mount in record.config.mounts
            if mount.image.image
        }

    def hold(self, record: ContainerRecord, path: Path) -> None:
        """Protect the files of a container's images from removal while the file `path` exists."""
        names = [
            record.image.id if record.image else "",
            *(mount.image.image_ref for mount in record.config.mounts),
        ]
        used = [record.image.layers if record.image else (), *record.image_volumes.values()]
        nameless = {Path(layer) for layers in used for layer in layers}
        for image in filter(None, map(self.find, filter(None, names))):
            self._store.hold(image, path)
            nameless -= {*image.layers}
        if nameless:
            self._store.hold_layers(nameless, path)

    def _check_substitute(self, config: cri.ContainerConfig, level: str) -> None:
        """Raise CriError unless programs of the node may run in this container."""
        name = config.image.image
        if packed_names.is_built(name):
            self.built.require(name, level, "ErrImagePull: ")
        self._check_local(name, "ErrImagePull: ")
        if not self.keeps_stand_in(config.image):
            self.check_runnable(name, level, "ErrImagePull: ")
            if self._is_incomplete(name, level):
                text = f'ErrImagePull: image "{name}" was not pulled completely'
                raise CriError("not_found", text)
        self.check_replaceable(config, level, "ErrImagePull: ")

    def check_replaceable(self, config: cri.ContainerConfig, level: str, prefix: str = "") -> None:
        """Raise CriError if a stand-in or a fallback would follow a real image, or could change the
        data of one.
        """
        name = config.image.image
        if self._needs_real_image(config.image):
            why = self.substitution(name, level) or "this node does not pull it"
            raise CriError(
                "not_found",
                f'{prefix}image "{name}" is not on this node ({why}), and no program of the node '
                "runs in its place, because the real image has run before: pull or load it",
            )
        if not self._rules.written or self._programs.mapped(name) or self._is_built_in(name):
            return
        for path, volume in lasting_volumes.of(config.image).items():
            is_own = self._is_of_stand_in(volume, name)
            if not is_own and self._is_of_real_image(volume, config, level):
                why = self.substitution(name, level) or "this node does not pull it"
                raise CriError(
                    "not_found",
                    f'{prefix}image "{name}" is not on this node ({why}), and no program of '
                    f"the node runs in its place, because the volume at {path} has data of a real "
                    "image: pull or load the image, or mount that volume read-only",
                )

    def _needs_real_image(self, wanted: cri.ImageSpec) -> bool:
        has_run = real_images.ANNOTATION in wanted.annotations
        with contextlib.suppress(InvalidReference):
            has_run = has_run or str(references.parse(wanted.image)) in self._rules.real
        return has_run and not (self._programs.mapped(wanted.image) or self.keeps_stand_in(wanted))

    def _is_of_stand_in(self, volume: str, name: str) -> bool:
        official, written = self._programs.official(name), self._rules.written
        if not (official and official.data_directory and written):
            return False
        return written.is_of_stand_in(volume, official, is_stored=self.find(name) is not None)

    def _is_of_real_image(self, volume: str, config: cri.ContainerConfig, level: str) -> bool:
        if self._rules.written and self._rules.written.is_of_real_image(volume):
            return True
        # Earlier releases and other machines have left no record of what a real database wrote.
        official = self._programs.official(config.image.image)
        return (
            official is not None
            and volume == written_volumes.data_volume(official, config)
            and self._is_pulled(config.image.image, level)
            and self._has_any_tag(official)
            and written_volumes.has_data(volume)
        )

    def _before_first_pull(self, name: str) -> None:
        """Keep one pod's pull from ending the stand-in that an earlier release gave another."""
        official, written = self._programs.official(name), self._rules.written
        if official and written and not self._has_any_tag(official):
            written.trust_former(official)

    def _has_any_tag(self, official: OfficialImage) -> bool:
        names = (name for image in self._store.images() for name in image.names)
        return official in map(self._programs.official, names)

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
        if not self._is_local(name):
            why = "stand-ins are turned off" if self._rules.never else "its registry lacks it"
            raise CriError(
                "not_found",
                f'{prefix}no program of the node runs in place of image "{name}", because {why}; '
                "see: podling image map --help",
            )

    def _is_local(self, name: str) -> bool:
        """Whether programs of the node may run under an image name."""
        if packed_names.is_built(name) or not self._policy.is_local(name):
            return False
        if self._programs.mapped(name) or self._is_built_in(name):
            return True
        return not self._rules.never and not self._puller.was_denied(name)

    def _has_roots(self, level: str) -> bool:
        return level != PROCESS and self._own_roots()

    def _is_pulled(self, name: str, level: str) -> bool:
        if not self._is_local(name):
            return self._has_roots(level)
        if not self._has_roots(level) or self._programs.mapped(name):
            return False
        if self._prefers_stand_in(name) or not self._has_ids_for(name):
            return False
        return not self._is_built_in(name) or self._puller.settings.mirrors_all

    def _is_built_in(self, name: str) -> bool:
        official = self._programs.official(name)
        if official is not None and official.name == "pause":
            return not self._rules.never or _PAUSE.fullmatch(name) is not None
        return name in ("busybox", "python")

    def _prefers_stand_in(self, name: str) -> bool:
        is_first = self._rules.first and not rootless.is_real_root()
        return is_first and self._programs.official(name) is not None

    def _has_ids_for(self, name: str) -> bool:
        official = self._programs.official(name)
        return os.geteuid() == 0 or not (official and official.switches_users)

    def _is_incomplete(self, name: str, level: str) -> bool:
        try:
            reference = references.parse(name)
        except InvalidReference:
            return False
        return self._is_pulled(name, level) and self._puller.is_incomplete(reference)

    def _layers(self, mount: cri.Mount, level: str) -> list[str]:
        """Return the layers of an image volume, and record the image's ID in `mount`."""
        name = mount.image.user_specified_image
        image = self.find(name if packed_names.is_reserved(name) else mount.image.image, level)
        if image is None:
            text = f'the image of a volume has no files on this node at isolation level "{level}"'
            raise CriError("not_found", f"ErrImagePull: {text}")
        if not any(os.path.lexists(layer / mount.image_sub_path) for layer in image.layers):
            text = f'the image has no subPath "{mount.image_sub_path}"'
            raise CriError("invalid_argument", f"ImageVolumeMountFailed: {text}")
        mount.image.image_ref = image.id
        return [*map(str, image.layers)]


def _is_busybox(programs: ImageTable, name: str) -> bool:
    official = programs.official(name)
    return official is not None and official.name in ("alpine", "busybox")


def _unexpired(reasons: dict[str, tuple[float, str]], key: str) -> str:
    until, reason = reasons.get(key, (0.0, ""))
    return reason if asyncio.get_running_loop().time() < until else ""
