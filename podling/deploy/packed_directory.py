"""Makes the image of one directory: installs its dependencies, builds it, and packs the result."""

from collections.abc import Callable, Sequence
from functools import cached_property
from pathlib import Path

from podling.deploy.building import copies, unhandled
from podling.deploy.building.folder_builds import FolderBuild, Tools
from podling.deploy.building.steps import POSTINSTALL, Planner, Step
from podling.deploy.dependencies.cache import Cache
from podling.deploy.dependencies.environments.directory import Directory
from podling.deploy.dependencies.environments.node import NodeEnvironment
from podling.deploy.dependencies.environments.python import PythonEnvironment
from podling.deploy.model import Project, is_within
from podling.deploy.packing import packing
from podling.deploy.packing.built_files import BuiltFiles
from podling.deploy.packing.packed_files import Entry
from podling.node.images.mapped_images import MappedImage


class PackedDirectory:
    """A directory with code of a project's services. Methods raise ValueError and OSError."""

    def __init__(
        self,
        path: Path,
        project: Project,
        to: packing.Destination,
        cache: Cache,
        say: Callable[[str], None],
    ) -> None:
        self._path = path
        self._project = project
        self._to = to
        self._cache = cache
        self._say = say
        self._directory = Directory(path, project, to, cache, say)
        self._python = PythonEnvironment(self._directory)
        self._nodes = {".": NodeEnvironment(self._directory)}
        self._venv = ""
        self._modules: dict[str, str] = {}
        self._built: BuiltFiles | None = None

    def prepare(self) -> None:
        """Install the dependencies, and run the build steps."""
        planner = Planner(self._path, self._project, lambda: self._files, self._say)
        steps, node = planner.own(), self._nodes["."]
        is_automatic = not steps and self._project.install is not False
        if is_automatic:
            directory = self._directory
            unhandled.refuse(self._path, directory.own, directory.usage.words, lambda: self._files)
            steps = planner.scripts(lambda it: self._node(it).tool, installs=not node.is_own)
        self._venv = self._python.to_pack()
        is_a_step = any((each.folder, each.script) == (".", POSTINSTALL) for each in steps)
        self._modules = node.to_pack(runs_postinstall=not (is_a_step or planner.ignores_scripts))
        if is_automatic:
            unhandled.refuse_extras(self._directory.own, self._programs())
            steps += planner.static_files(self._venv)
        if steps:
            build = FolderBuild(
                self._path, self._entries, self._tools(steps), self._to.platform, self._say
            )
            self._built = build.result(steps, planner.moves, self._cache)
        made = [copies.relative(each) for each in self._built.entries] if self._built else []
        for path in planner.outputs:
            if not any(is_within(each, path) for each in made):
                remedy = "Name a step with `x-podling: {build: COMMAND}`, or use --build"
                if (self._path / path).exists():
                    remedy = f"To pack the one in the folder, add --include {path}"
                raise ValueError(f"it needs {path}, which no build step has made. {remedy}")

    def pack(self) -> str:
        """Write the image's blobs, and return its name."""
        self._say(f"packing {self._path}")
        caches = self._cache.used
        # Otherwise `uv run` would install the development dependencies in each pod.
        env = {"UV_NO_SYNC": "1"} if self._venv.startswith(tuple(caches)) else {}
        image = MappedImage(project=str(self._path), venv=self._venv, env=env)
        packed = packing.stage(
            self._to, self._project.name, image, self._selection(), self._modules, self._built
        )
        for note in packed.notes:
            if not any(each in note for each in caches):
                self._say(f"note: {note}")
        return packed.name

    def _programs(self) -> list[Path]:
        homes = (*filter(None, [self._venv]), *self._modules, f"{self._path}/node_modules")
        return [Path(home, each) for home in homes for each in ("bin", ".bin")]

    def _selection(self) -> packing.Selection:
        services, directory = self._project.services, str(self._path)
        secrets = [path for each in services for path in each.secret_files]
        secrets.append(str(self._cache.folder))  # CI often keeps its caches in the checkout.
        ignored = (it.ignore_file for it in services if it.build == directory)
        copied = (
            service.ignore_file
            for service in services
            if any(it.directory == directory and it.part != "." for it in service.packed_mounts)
        )
        return packing.Selection(
            [Path(each) for each in self._project.include if is_within(each, directory)],
            secrets,
            next(filter(None, (*ignored, *copied)), ""),
            self._project.root,
        )

    @cached_property
    def _entries(self) -> list[Entry]:
        return packing.listed(self._to, str(self._path), self._selection())

    @cached_property
    def _files(self) -> set[str]:
        return {*map(copies.relative, self._entries)}

    def _node(self, folder: str) -> NodeEnvironment:
        if folder not in self._nodes:
            inner = Directory(self._path / folder, self._project, self._to, self._cache, self._say)
            self._nodes[folder] = NodeEnvironment(inner)
        return self._nodes[folder]

    def _tools(self, steps: Sequence[Step]) -> Tools:
        node = self._nodes["."]
        has_modules = node.is_own or self._project.install is not False
        folders = {each.folder for each in steps if each.script or (each.is_own and has_modules)}

        def prepare(copy: Path) -> list[Path]:
            path = self._python.prepare_build(copy) if self._venv else []
            for folder in sorted(folders):
                path += self._node(folder).prepare_build(copy / folder)
            return path

        packed = ["node_modules"] if node.is_own else [*self._modules.values()]
        return Tools((self._venv, sorted(self._modules)), prepare, packed)
