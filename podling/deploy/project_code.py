"""Packs or builds a project's code into the blobs of images, ready for uploading."""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from podling.deploy import model
from podling.deploy.dependencies.cache import Cache
from podling.deploy.dependencies.directory import Directory
from podling.deploy.dependencies.node.environment import NodeEnvironment
from podling.deploy.dependencies.python.environment import PythonEnvironment
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import Project, ProjectError
from podling.deploy.packing import packing
from podling.deploy.releases.history import History
from podling.kube.objects import meta
from podling.kube.objects.project_labels import SEED
from podling.node.images import packed_names
from podling.node.images.mapped_images import MappedImage


class Code:
    """Writes the images that a project needs into a local image store.

    Methods raise ProjectError and OSError.
    """

    def __init__(self, to: packing.Destination, say: Callable[[str], None]) -> None:
        self._to = to
        self._say = say

    def stage(self, project: Project, include: Sequence[Path], live: Live) -> dict[str, str]:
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
            images = {**self._directories(project, include, cache), **seeds}
        if any(each.built for each in project.services):
            from podling.deploy.building import built_images

            images |= built_images.stage(project, self._to, self._say)
        return {name: each for name, each in images.items() if each}

    def _directories(
        self, project: Project, include: Sequence[Path], cache: Cache
    ) -> Mapping[str, str]:
        directories = model.directories(project.services)
        for path in include:
            if not any(map(path.is_relative_to, directories)):
                raise ProjectError(
                    f"--include {path} is in no directory that is packed; name a path inside a "
                    "service's code"
                )
        return {each: self._directory(project, each, include, cache) for each in directories}

    def _directory(
        self, project: Project, directory: str, include: Sequence[Path], cache: Cache
    ) -> str:
        source = Directory(Path(directory), project, self._to, cache, self._say)
        try:
            venv, modules = PythonEnvironment(source).to_pack(), NodeEnvironment(source).to_pack()
        except ValueError as error:
            raise ProjectError(f"{directory}: {error}") from None
        self._say(f"packing {directory}")
        secrets = [path for each in project.services for path in each.secret_files]
        secrets += cache.used  # CI often keeps its caches in the checkout.
        own = [each for each in include if each.is_relative_to(directory)]
        ignored = (it.ignore_file for it in project.services if it.build == directory)
        copied = (
            service.ignore_file
            for service in project.services
            if any(it.directory == directory and it.part != "." for it in service.packed_mounts)
        )
        ignore_file = next(filter(None, (*ignored, *copied)), "")
        # Otherwise `uv run` would install the development dependencies in each pod.
        env = {"UV_NO_SYNC": "1"} if venv.startswith(tuple(cache.used)) else {}
        image = MappedImage(project=directory, venv=venv, env=env)
        try:
            packed = packing.stage(
                self._to, project.name, image, own, secrets, ignore_file, project.root, modules
            )
        except ValueError as error:
            raise ProjectError(str(error)) from None
        for note in packed.notes:
            if not any(each in note for each in cache.used):
                self._say(f"note: {note}")
        return packed.name

    def _data(self, name: str, directory: str) -> str:
        self._say(f"packing the data of {directory}")
        try:
            return packing.stage_whole(self._to, name, directory).name
        except ValueError as error:
            raise ProjectError(str(error)) from None
