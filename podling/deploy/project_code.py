"""Packs or builds a project's code into the blobs of images, ready for uploading."""

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

from podling.deploy import model
from podling.deploy.dependencies.cache import Cache
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import Project, ProjectError
from podling.deploy.packed_directory import PackedDirectory
from podling.deploy.packing import packing
from podling.deploy.releases.history import History
from podling.kube.objects import meta
from podling.kube.objects.project_labels import SEED
from podling.node.images import packed_names


class Code:
    """Writes the images that a project needs into a local image store.

    Methods raise ProjectError and OSError.
    """

    def __init__(self, to: packing.Destination, say: Callable[[str], None]) -> None:
        self._to = to
        self._say = say

    def stage(self, project: Project, live: Live) -> dict[str, str]:
        """Pack or build all images that the project needs, and return their names: one for each
        packed directory, each build, and each volume's initial data.

        A volume that already exists keeps the image of initial data that it was created with, if
        any, even if the local folder has changed.
        """
        current = History(live).current
        used = [it for it in (current.objects if current else ()) if key(it)[0] == CLAIM]
        known = {meta.name(it): meta.annotations(it).get(SEED, "") for it in used}
        # A forged release record must not give its writer another project's image.
        known = {
            at: it if packed_names.belongs_to(it, project.name) else "" for at, it in known.items()
        }
        seeds = {}
        for claim in (one for each in project.services for one in each.claims if one.is_written):
            if claim.name in known.keys() & live.own(CLAIM).keys():
                seeds[model.seed_key(claim)] = known[claim.name]
            elif claim.seed and model.seed_key(claim) not in seeds:
                seeds[model.seed_key(claim)] = self._data(project.name, claim.seed)
        with contextlib.closing(Cache()) as cache:
            images = {**self._directories(project, cache), **seeds}
        if any(each.built for each in project.services):
            from podling.deploy.building import built_images

            images |= built_images.stage(project, self._to, self._say)
        return {name: each for name, each in images.items() if each}

    def _directories(self, project: Project, cache: Cache) -> Mapping[str, str]:
        directories = model.directories(project.services)
        for path in map(Path, project.include):
            if not any(map(path.is_relative_to, directories)):
                raise ProjectError(
                    f"--include {path} is in no directory that is packed; name a path inside a "
                    "service's code"
                )
        return {each: self._directory(project, Path(each), cache) for each in directories}

    def _directory(self, project: Project, path: Path, cache: Cache) -> str:
        directory = PackedDirectory(path, project, self._to, cache, self._say)
        try:
            directory.prepare()
        except ValueError as error:
            raise ProjectError(f"{path}: {error}") from None
        try:
            return directory.pack()
        except ValueError as error:
            raise ProjectError(str(error)) from None

    def _data(self, name: str, directory: str) -> str:
        self._say(f"packing the data of {directory}")
        try:
            return packing.stage_whole(self._to, name, directory).name
        except ValueError as error:
            raise ProjectError(str(error)) from None
