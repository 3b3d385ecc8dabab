"""Packs a folder for an imaginary cluster, and gives access to the files of its images."""

import dataclasses
from pathlib import Path

from podling.cluster import platforms
from podling.deploy.live import Live
from podling.deploy.packing import packing
from podling.deploy.project_code import Code
from podling.deploy.reading.folder import Choices, Folder
from podling.node.images import descriptors, references
from podling.node.images.image_store import ImageStore


class Staged:
    """The images of a packed folder. `cluster` overrides fields of this machine's `Platform`."""

    def __init__(self, root: Path, cluster=None, said=None, **choices):
        self.said = [] if said is None else said
        self.store = ImageStore(root.parent / "store")
        platform = dataclasses.replace(platforms.own(), **{"host": "far", **(cluster or {})})
        self.project = Folder(root, {}, Choices(**choices)).project()
        with self.store.fetching():
            code = Code(packing.Destination(self.store.folder, platform), self.said.append)
            self.images = code.stage(self.project, Live(self.project.name, {}))
        self.name = next(iter(self.images.values()))

    @property
    def has_installed(self):
        return any(each.startswith("installing") for each in self.said)

    def image(self):
        manifest = descriptors.describe(self.store.blob(self.name.partition("@")[2]).read_bytes())
        return self.store.name(references.parse(self.name), manifest, pinned=True)

    def files(self, pattern):
        return [each for layer in self.image().layers for each in layer.glob(f"app/{pattern}")]
