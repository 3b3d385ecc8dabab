"""A developer's machine for tests of uploads, with a project that is packed into a local cache."""

import random

from podling.cluster import platforms
from podling.cluster.project_api import Offer
from podling.deploy.packing import packing
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage


class Laptop:
    def __init__(self, folder, size=5000):
        self.project, self.store = folder / "code", ImageStore(folder / "cache")
        self.project.mkdir(parents=True)
        self.store.folder.mkdir()
        (self.project / "data").write_bytes(random.Random(1).randbytes(size))

    def offer(self, project="shop"):
        to = packing.Destination(self.store.folder, platforms.own())
        name = packing.stage(to, project, MappedImage(project=str(self.project))).name
        return Offer(name, self.store.blob(name.partition("@")[2]).stat().st_size, 0)

    def content(self, wanted):
        return self.store.blob(wanted.blob.digest).read_bytes()[wanted.offset :]
