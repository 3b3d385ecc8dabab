"""Writes the layers and the configuration of a packed image, and registers its name in the image
store.
"""

import json
import os
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from podling.aiokit.system import os_errors
from podling.aiokit.text.terminal_text import one_line
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.platforms import Platform
from podling.cluster.state import cluster_file
from podling.cluster.user_ids import user_namespace
from podling.deploy.packing import packed_layers, whole_folders
from podling.deploy.packing.built_files import BuiltFiles
from podling.deploy.packing.packed_files import Entry, PackedFiles
from podling.deploy.packing.packed_venv import PackedVenv
from podling.launcher import image_loading
from podling.node.images import descriptors, packed_format, packed_names, references
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage
from podling.node.images.packed_format import Layer
from podling.node.images.shared_store import SharedStore
from podling.node.runtime import packed_label
from podling.node.runtime.packed_label import APP, Label

_NODE_CACHES: Final = re.compile(r"\.cache|\.vite")
_REMEDY: Final = "keep data in a volume, and let git ignore it"

Result = tuple[str, tuple[str, ...]]
"""An image's name with its digest, and the notes for the user about how it was packed."""


def of_project(layout: Layout, name: str, image: MappedImage, files: PackedFiles) -> Result:
    """Pack a project into the local cluster's image store, and register the image's name there.
    Raises LauncherError.
    """
    complete, notes = _call(layout, partial(_named, name, image, files))
    file = layout.cluster_file
    if file.exists() and not cluster_file.load(file).registries.policy.is_local(complete):
        notes += (
            f"the image policy has no rule with `local: true` for {packed_names.REGISTRY}, so "
            "pods may not run packed code",
        )
    return complete, notes


def staged_project(
    store: Path,
    platform: Platform,
    name: str,
    image: MappedImage,
    files: PackedFiles,
    built: BuiltFiles | None,
) -> Result:
    """Write the blobs of a project's image into `store`, but do not register the image's name
    there.

    Raises ValueError and OSError.
    """
    return _store(name, image, files, platform.name, ImageStore(store), built)


def staged_data(store: Path, platform: Platform, name: str, folder: str) -> Result:
    """Write the blobs of an image that contains a whole data folder into `store`, but do not
    register the image's name there.

    Raises ValueError and OSError.
    """
    notes: list[str] = []
    entries, to = partial(whole_folders.entries, folder, notes), ImageStore(store)
    remedy = "copy it into the volume yourself"
    layer = Layer(packed_layers.write(to, entries, folder, f"data\0{folder}", remedy), "")
    return _add(to, name, platform.name, {}, [layer]), tuple(dict.fromkeys(notes))


def _call(layout: Layout, work: Callable[[ImageStore], Result]) -> Result:
    try:
        image_loading.prepare_store(layout)
    except OSError as error:
        raise LauncherError(os_errors.describe(error)) from None
    return user_namespace.call(layout, partial(_importing, layout, work))


def _importing(layout: Layout, work: Callable[[ImageStore], Result]) -> Result:
    store = ImageStore(layout.image_store)
    try:
        with store.importing():
            return work(store)
    except (OSError, ValueError) as error:
        raise LauncherError(os_errors.describe(error)) from None  # `call` passes on no other kind.


def _named(name: str, image: MappedImage, files: PackedFiles, store: ImageStore) -> Result:
    complete, notes = _store(name, image, files, descriptors.own_platform(), store)
    manifest = store.blob(complete.rpartition("@")[2]).read_bytes()
    store.name(references.parse(complete), descriptors.describe(manifest), pinned=True)
    SharedStore(store.folder).await_use([complete], system_wall_clock())
    return complete, notes


def _add(
    store: ImageStore, name: str, platform: str, settings: object, layers: Sequence[Layer]
) -> str:
    return packed_names.name(name, store.add_blob(_manifest(store, platform, settings, layers)))


def _store(
    name: str,
    image: MappedImage,
    files: PackedFiles,
    platform: str,
    store: ImageStore,
    built: BuiltFiles | None = None,
) -> Result:
    venv = PackedVenv(image.venv, files) if image.venv else None
    python = venv.python() if venv else None

    def is_installed(path: str) -> bool:
        return any(path.startswith(f"{each}/") for each in files.environments.values())

    def layer(
        entries: Callable[[], Iterator[Entry]], what: str, is_here: Callable[[str], bool]
    ) -> Layer:
        key = f"{what}\0{name}\0{image.project}"
        final = (lambda: built.over(entries(), is_here)) if built else entries
        bundles = packed_layers.write(store, final, what, key, _REMEDY)
        return Layer(bundles, python.name if python else packed_format.ANY_PYTHON)

    def environments() -> Iterator[Entry]:
        yield Entry(APP)
        for directory in files.environments:
            if venv and directory == image.venv:
                yield from venv.entries()
            else:
                yield from files.of_environment(directory, _NODE_CACHES)

    layers = [
        layer(partial(_with_programs, image, files), "the project", lambda it: not is_installed(it))
    ]
    if files.environments:
        layers.insert(0, layer(environments, "the environment", is_installed))
    label = Label(
        platform,
        sorted(place.removeprefix(f"{APP}/") for place in files.environments.values()),
        {path: [_placed(word, files) for word in words] for path, words in image.paths.items()},
        python,
    )
    variables = sorted(image.env.items())
    settings = {
        "Entrypoint": [_placed(word, files) for word in image],
        "Env": [f"{variable}={_placed(value, files)}" for variable, value in variables],
        "User": image.user,
        "WorkingDir": APP,
        "Labels": {packed_label.NAME: label.text()},
    }
    complete = _add(store, name, platform, settings, layers)
    notes = [*files.notes(), *(venv.notes() if venv else ())]
    if venv and not Path(image.venv).is_relative_to(image.project):
        notes.append(f"packed the virtual environment {one_line(image.venv)} as .venv")
    return complete, tuple(notes)


def _with_programs(image: MappedImage, files: PackedFiles) -> Iterator[Entry]:
    """Yield the project's files to pack. At the end, raise ValueError if they did not include a
    program that one of the image's commands runs.
    """
    programs = (words[0] for words in (image, *image.paths.values()) if len(words))
    missing = {files.place(path): path for path in programs if os.path.isfile(path)}
    missing.pop("", None)
    for entry in files.of_project():
        missing.pop(entry.name, None)
        if entry.link or entry.name in files.environments.values():
            for place in [each for each in missing if each.startswith(f"{entry.name}/")]:
                del missing[place]
        yield entry
    for path in missing.values():
        relative = one_line(os.path.relpath(path, image.project))
        raise ValueError(
            f"the program {relative} would be left out of the image; try: --include {relative}"
        )


def _placed(word: str, files: PackedFiles) -> str:
    """Replace the local paths in a word such as `--config=/home/me/shop/a` by those
    in the image.
    """
    parts = re.split("([=:])", word)
    return "".join(files.place(part) or part for part in parts)


def _manifest(store: ImageStore, platform: str, settings: object, layers: Sequence[Layer]) -> bytes:
    system, architecture = platform.split("/")
    rootfs = {"type": "layers", "diff_ids": [layer.diff_id for layer in layers]}
    fields = {"architecture": architecture, "os": system, "config": settings, "rootfs": rootfs}
    config = _json({**fields, descriptors.BYTECODE: layers[0].python})
    return _json(
        {
            "schemaVersion": 2,
            "mediaType": descriptors.MANIFEST,
            "config": {
                "mediaType": descriptors.CONFIG,
                "digest": store.add_blob(config),
                "size": len(config),
            },
            "layers": [
                {"mediaType": piece.media_type, "digest": piece.digest, "size": piece.size}
                for layer in layers
                for piece in layer.pieces
            ],
        }
    )


def _json(document: object) -> bytes:
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()
