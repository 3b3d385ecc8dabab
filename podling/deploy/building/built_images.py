"""Builds a project's images, and writes their blobs into an image store.

The layers are compressed and the manifest is written here. So an image's digest depends only on its
content, and not on the builder or on its export format.
"""

import hashlib
import json
import os
import posixpath
import shutil
import tempfile
from collections.abc import Callable, Sequence
from compression import zstd
from pathlib import Path

from podling.aiokit.files import room
from podling.deploy import model
from podling.deploy.building.builders import Builder
from podling.deploy.model import ImageBuild, Project, ProjectError, Service
from podling.deploy.packing import ignore_patterns, ignored_files
from podling.deploy.packing.packing import Destination
from podling.node.images import archives, descriptors, layers, packed_names
from podling.node.images.descriptors import ImageConfig
from podling.node.images.image_store import ImageStore


def stage(project: Project, to: Destination, say: Callable[[str], None]) -> dict[str, str]:
    """Build the project's images, and return their names by `ImageBuild.key`.

    Raises ProjectError and OSError.
    """
    users: dict[ImageBuild, list[Service]] = {}
    for service in project.services:
        if service.built:
            users.setdefault(service.built, []).append(service)
    images, builder = {}, None
    for build, services in users.items():
        names = ", ".join(each.name for each in services)
        try:
            builder = builder or Builder(say)
            say(f"building {names} with {builder.name}, for {to.platform.name}")
            with tempfile.TemporaryDirectory(prefix="podling-build-") as folder:
                archive = Path(folder, "image.tar")
                builder.build(project.name, build, to.platform.name, archive)
                digest, config = _store(archive, ImageStore(to.store), to.platform.name)
        except ValueError as error:
            raise ProjectError(f"{names}: {error}") from None
        for service in services:
            _check_volumes(service, config)
        images[build.key] = packed_names.of_built(project.name, digest)
    return images


def check_left_out(project: Project, files: Sequence[str]) -> None:
    """Raise ProjectError if one of these credential files is in a build's context, and its
    `.dockerignore` does not exclude it.
    """
    for build in {each.built for each in project.services if each.built}:
        names = f"{build.dockerfile}.dockerignore", f"{build.context}/.dockerignore"
        ignore_file = Path(next(filter(os.path.lexists, names), names[1]))
        for path in (Path(each).resolve() for each in files if os.path.isfile(each)):
            if not path.is_relative_to(build.context):
                continue
            inner = str(path.relative_to(build.context))
            try:
                rules = ignored_files.read_rules(ignore_file, ignore_patterns.of_docker)
            except ValueError as error:
                raise ProjectError(str(error)) from None
            if not ignore_patterns.docker_excludes(rules, inner):
                raise ProjectError(
                    f"the kubeconfig {inner} could end up in the image; move it out of "
                    f"{build.context}, or exclude it in {ignore_file.name}"
                )


def _check_volumes(service: Service, config: ImageConfig) -> None:
    """Raise ProjectError if the built image declares a `VOLUME` for which the service has no claim.

    A service's PersistentVolumeClaims are chosen before its image is built, when the `VOLUME`s of
    the base image may still be unknown.
    """
    for path in (posixpath.normpath(f"/{each.lstrip('/')}") for each in config.volumes):
        if model.lacks_volume(service, path) and not path.endswith(model.INSTALLED):
            raise ProjectError(
                f"{service.name}: its image keeps data in {path}, which would be lost; add that "
                "path to the service's `volumes`"
            )


def _store(archive: Path, store: ImageStore, platform: str) -> tuple[str, ImageConfig]:
    """Copy an exported image into the store, and return its manifest's digest and its config."""
    with archive.open("rb") as file, archives.extracted(file, "the builder's output") as folder:
        try:
            listed = json.loads((folder / "manifest.json").read_bytes())[0]
            content = (folder / listed["Config"]).read_bytes()
            config = descriptors.image_config(content)
            if config.platform != platform:
                raise ValueError(f"its image is for {config.platform}, not for {platform}")
            stored = [_layer(folder / each, store) for each in listed["Layers"]]
        except FileNotFoundError, LookupError, TypeError:
            raise ValueError("the builder's output is not an image archive") from None
    manifest = {
        "schemaVersion": 2,
        "mediaType": descriptors.MANIFEST,
        "config": _descriptor(descriptors.CONFIG, store.add_blob(content), len(content)),
        "layers": stored,
    }
    return store.add_blob(json.dumps(manifest).encode()), config


def _layer(path: Path, store: ImageStore) -> dict[str, object]:
    with path.open("rb") as source, tempfile.TemporaryFile() as file:
        with zstd.open(file, "wb") as compressed:
            shutil.copyfileobj(layers.uncompressed(source), compressed)
        size = file.tell()
        file.seek(0)
        digest = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
        store.discard_if_damaged(digest)
        if not store.has_blob(digest):
            store.folder.mkdir(parents=True, exist_ok=True)
            room.check(store.folder, size)
            file.seek(0)
            with store.new_blob(digest) as blob:
                shutil.copyfileobj(file, blob)
    return _descriptor(f"{descriptors.LAYER}+zstd", digest, size)


def _descriptor(media_type: str, digest: str, size: int) -> dict[str, object]:
    return {"mediaType": media_type, "digest": digest, "size": size}
