"""Implements the CRI ImageService."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from podling.node import real_images, rootless
from podling.node.cripb import api_pb2 as cri
from podling.node.images import packed_names
from podling.node.images.image_store import Image, ImageStore
from podling.node.images.logins import Credentials
from podling.node.runtime.cri import images
from podling.node.runtime.cri.container_images import ContainerImages
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.pod_table import PodTable

SUBSTITUTION = "podling.io/runs-on-node"
"""The annotation that says why an image could not be pulled, so its command runs on the node."""
STAND_IN = "podling.io/stand-in"
"""Annotation of an official image: the program of the node that runs in its place."""
OTHER_VERSION = "podling.io/other-version"
"""Annotation of an official image: how its stand-in differs from the version in the tag."""
STALE = "podling.io/not-pulled-again"
"""Annotation of a stored image: why its last pull has failed."""
LOGINS = "podling.io/pulled-with"
"""Annotation of an image that pods pulled with credentials: their fingerprints, with commas."""


class ImageCalls:
    """Implements CRI's ImageService. Each method takes a request, and may raise CriError."""

    def __init__(self, table: PodTable, found: ContainerImages, store: ImageStore) -> None:
        self._table = table
        self._images = found
        self._store = store

    def unary(self) -> list[Callable[..., Awaitable[object]]]:
        return [
            self.ListImages, self.ImageStatus, self.PullImage, self.RemoveImage, self.ImageFsInfo,
        ]  # fmt: skip

    async def ListImages(self, request: cri.ListImagesRequest) -> cri.ListImagesResponse:
        wanted = request.filter.image
        if wanted.image:
            found = self._find(wanted)
            return cri.ListImagesResponse(images=[found] if found else [])
        used = {record.config.image.image for record in self._table.containers()}
        programs = sorted(name for name in used if self._images.find(name) is None)
        stored = [_stored(image) for image in self._store.images()]
        return cri.ListImagesResponse(images=[*stored, *map(self._program, programs)])

    async def ImageStatus(self, request: cri.ImageStatusRequest) -> cri.ImageStatusResponse:
        name, level = request.image.image, request.image.runtime_handler
        _check(name)
        if real_images.TRIAL_ANNOTATION in request.image.annotations:
            await self._images.check_installed(request.image)
        if packed_names.is_reserved(name):
            return cri.ImageStatusResponse(image=self._find(request.image))
        if not self._images.keeps_stand_in(request.image):
            self._images.check_runnable(name, level)
        found = self._find(request.image)
        if found is None or found.id != real_images.program_id(name):
            return cri.ImageStatusResponse(image=found)
        # Otherwise the kubelet would announce a stand-in that is then refused.
        self._images.check_replaceable(cri.ContainerConfig(image=request.image), level)
        choice = await self._images.choose(request.image)
        if not choice.is_allowed:
            return cri.ImageStatusResponse()
        notes = {
            STAND_IN: self._images.stand_in(name, choice),
            OTHER_VERSION: choice.match.difference,
        }
        found.spec.annotations.update({key: text for key, text in notes.items() if text})
        return cri.ImageStatusResponse(image=found)

    async def PullImage(self, request: cri.PullImageRequest) -> cri.PullImageResponse:
        name, auth = request.image.image, request.auth
        _check(name)
        if packed_names.is_packed(name):
            return cri.PullImageResponse(image_ref=(await self._images.packed.wait_for(name)).id)
        if packed_names.is_built(name):
            built = await self._images.built.wait_for(name, request.image.runtime_handler)
            return cri.PullImageResponse(image_ref=built.id)
        if self._images.keeps_stand_in(request.image):
            return cri.PullImageResponse(image_ref=real_images.program_id(name))
        credentials = Credentials(
            auth.username, auth.password, auth.registry_token, auth.identity_token
        )
        level, choice = request.image.runtime_handler, await self._images.choose(request.image)
        pulled = await self._images.pull(name, level, credentials, may_fall_back=choice.is_allowed)
        if pulled:
            return cri.PullImageResponse(image_ref=pulled.id)
        self._images.check_replaceable(cri.ContainerConfig(image=request.image), level)
        self._images.check_allowed(name, choice, level)
        return cri.PullImageResponse(image_ref=real_images.program_id(name))

    async def RemoveImage(self, request: cri.RemoveImageRequest) -> cri.RemoveImageResponse:
        if found := self._store.find(request.image.image):
            await asyncio.get_running_loop().run_in_executor(None, self._store.remove, found)
        return cri.RemoveImageResponse()

    async def ImageFsInfo(self, request: cri.ImageFsInfoRequest) -> cri.ImageFsInfoResponse:
        usage = cri.FilesystemUsage(timestamp=self._table.now())
        usage.fs_id.mountpoint = str(
            next(filter(Path.exists, (self._store.folder / "blobs").parents))
        )
        size, inodes = await asyncio.get_running_loop().run_in_executor(None, self._store.usage)
        usage.used_bytes.value, usage.inodes_used.value = size, inodes
        return cri.ImageFsInfoResponse(image_filesystems=[usage], container_filesystems=[usage])

    def _find(self, wanted: cri.ImageSpec) -> cri.Image | None:
        name, level = wanted.image, wanted.runtime_handler
        if packed_names.is_packed(name):
            packed = self._images.packed.find(name)
            return _stored(packed, str(rootless.machine_uid())) if packed else None
        if self._images.keeps_stand_in(wanted):
            return self._program(name, level, is_kept=True)
        if stored := self._images.find(name, level):
            found = _stored(stored)
            if logins := stored.logins(name):
                found.spec.annotations[LOGINS] = ",".join(logins)
            if reason := self._images.substitution(name, level):
                found.spec.annotations[STALE] = reason
            return found
        return self._program(name, level) if self._images.is_program(name, level) else None

    def _program(self, name: str, level: str = "", *, is_kept: bool = False) -> cri.Image:
        """Return the CRI status of an image for which a program of the node stands in."""
        tagged = "@" in name or ":" in name.rpartition("/")[2]
        reason = self._images.substitution(name, level, is_kept=is_kept)
        return cri.Image(
            id=real_images.program_id(name),
            repo_tags=[name if tagged else f"{name}:latest"],
            size=1,
            pinned=True,
            uid=cri.Int64Value(value=self._images.user(name)),
            spec=cri.ImageSpec(image=name, annotations={SUBSTITUTION: reason} if reason else {}),
        )


def _check(name: str) -> None:
    if not images.is_valid(name):
        raise CriError("invalid_argument", f'InvalidImageName: "{name}" is not a valid image name')


def _stored(image: Image, default_user: str = "0") -> cri.Image:
    found = cri.Image(
        id=image.id,
        repo_tags=image.tags,
        repo_digests=image.digests,
        size=image.size,
        pinned=image.pinned,
    )
    user = image.config.user.partition(":")[0] or default_user
    if user.isdecimal():
        found.uid.value = int(user)
    else:
        found.username = user
    return found
