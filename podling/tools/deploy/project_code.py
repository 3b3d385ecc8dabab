"""Turns a project's directories into the blobs of images, which are then to be uploaded."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from podling.admin.projects import packing
from podling.kube.objects import meta
from podling.launcher.mapping import new_mapping
from podling.node.images.mapped_images import MappedImage
from podling.tools.deploy import model, python_use
from podling.tools.deploy.live import CLAIM, Live, key
from podling.tools.deploy.model import Project, ProjectError
from podling.tools.deploy.own_objects import SEED
from podling.tools.deploy.releases.history import History


class Code:
    """Methods raise ProjectError and OSError."""

    def __init__(self, to: packing.Destination, say: Callable[[str], None]) -> None:
        self._to = to
        self._say = say

    def stage(self, project: Project, include: Sequence[Path], live: Live) -> dict[str, str]:
        """Return the image of each directory and seed.

        A volume that is in use keeps its seed, or its lack of one, whatever the folder has.
        """
        current = History(live).current
        used = [it for it in (current.objects if current else ()) if key(it)[0] == CLAIM]
        known = {meta.name(it): meta.annotations(it).get(SEED, "") for it in used}
        seeds = {}
        for claim in (one for each in project.services for one in each.claims if one.is_written):
            if claim.name in known.keys() & live.own(CLAIM).keys():
                seeds[model.seed_key(claim)] = known[claim.name]
            elif claim.seed and model.seed_key(claim) not in seeds:
                seeds[model.seed_key(claim)] = self._data(project.name, claim.seed)
        images = {**self._directories(project, include), **seeds}
        return {name: each for name, each in images.items() if each}

    def _directories(self, project: Project, include: Sequence[Path]) -> Mapping[str, str]:
        directories = model.directories(project.services)
        for path in include:
            if not any(map(path.is_relative_to, directories)):
                raise ProjectError(f"--include {path} is in no directory that is packed")
        images = {}
        secrets = [path for each in project.services for path in each.secret_files]
        for directory in directories:
            self._say(f"packing {directory}")
            try:
                image = new_mapping.resolve(
                    (), project=directory, venv=None, env={}, user="", paths={}, writable=False
                )
                if image.venv and not python_use.needs(directory, project.services, image.venv):
                    self._say(
                        f"note: left out the active environment {image.venv}, because the project "
                        "shows no sign of Python, such as a requirements.txt"
                    )
                    image = MappedImage(project=image.project)
                own = [each for each in include if each.is_relative_to(directory)]
                ignored = (it.ignore_file for it in project.services if it.build == directory)
                copied = (
                    service.ignore_file
                    for service in project.services
                    if any(
                        it.directory == directory and it.part != "." for it in service.packed_mounts
                    )
                )
                ignore_file = next(filter(None, (*ignored, *copied)), "")
                packed = packing.stage(
                    self._to, project.name, image, own, secrets, ignore_file, project.root
                )
            except ValueError as error:
                raise ProjectError(str(error)) from None
            images[directory] = packed.name
            for note in packed.notes:
                self._say(f"note: {note}")
        return images

    def _data(self, name: str, directory: str) -> str:
        self._say(f"packing the data of {directory}")
        try:
            return packing.stage_whole(self._to, name, directory).name
        except ValueError as error:
            raise ProjectError(str(error)) from None
