"""Makes a virtual environment with uv, for the cluster's platform and Python version.

This machine need not have that platform or version. Source distributions are then built with its
own Python, which works for pure Python. Compiled code that cannot run on the cluster is detected
afterwards and refused.
"""

import os
import re
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence, Set
from pathlib import Path
from typing import Final

from podling.cluster.platforms import Platform
from podling.deploy.dependencies.installers import InstallerFailed, without_credentials
from podling.deploy.dependencies.python import install_failures, launchers
from podling.deploy.dependencies.python.project import PythonProject, installed_versions
from podling.deploy.dependencies.python.sources.source import Batch
from podling.deploy.dependencies.python.uv_program import Uv
from podling.deploy.packing import foreign_environments
from podling.node.runtime import interpreters

VENV: Final = ".venv"
_MACHINES: Final = {"amd64": "x86_64", "arm64": "aarch64"}
_MANYLINUX: Final = 17, 28, *range(31, 41)
"""The minor versions of glibc that uv can install for."""
_WITH_PATHS: Final = "*.pth", "_*editable*.py", "*.dist-info/direct_url.json"
_UV_INDEXES: Final = re.compile(r"UV_(\w*INDEX(_URL|_STRATEGY)?|FIND_LINKS|CONSTRAINT|OVERRIDE)")


def target(platform: Platform) -> str:
    """Return uv's name for a platform. Raises ValueError."""
    if not (machine := _MACHINES.get(platform.architecture)):
        raise ValueError(f"uv cannot install for {platform.name}; make a .venv on such a machine")
    if not platform.glibc:
        return f"{machine}-unknown-linux-musl"
    minor = max((each for each in _MANYLINUX if (2, each) <= platform.glibc), default=17)
    return f"{machine}-manylinux_2_{minor}"


class Misfit(ValueError):
    """What was compiled on this machine cannot run on the cluster."""


class Installation:
    """Installs one project for the cluster. Methods raise ValueError and OSError."""

    def __init__(
        self,
        project: PythonProject,
        platform: Platform,
        pythons: Sequence[str],
        words: Set[str],
        say: Callable[[str], None],
    ) -> None:
        """`pythons` are tried in turn. `words` are the words of the services' commands."""
        self._project = project
        self._source = project.source
        self._platform = platform
        self._pythons = pythons
        self._say = say
        self._pip = project.pip_settings()
        tools = launchers.TOOLS & {*words, project.source.tool}
        self._launchers = {each: project.tasks(each) for each in sorted(tools)}
        words = {*words, *re.findall(r"[-\w]+", ascii(_named(self._launchers, words)))}
        self._tools = project.development_tools(words)
        self._is_package_run = bool(project.package.scripts & words)

    @property
    def key(self) -> str:
        """The key of the result in the cache. A new password does not change it."""
        own = sorted(each for each in os.environ.items() if _UV_INDEXES.fullmatch(each[0]))
        indexes = without_credentials(ascii([own, self._pip.state, self._source.variables]))
        commands = sorted(self._tools), self._launchers, self._is_package_run
        cluster = self._pythons, self._platform.name, self._platform.libc
        return self._project.inputs.key(self._project.file, cluster, indexes, commands)

    def make(self, entry: Path, scratch: Path) -> None:
        """Install into a new `.venv` in the cache directory `entry`."""
        uv = Uv(self._project.inputs.copy(scratch), entry / VENV, self._pip)
        uv.make_venv(_interpreter(self._pythons[0]))
        self._source.check(uv)
        python = self._install_for_any(uv, self._source.export(uv, ()))
        if missing := self._tools - installed_versions(uv.venv).keys():
            groups = sorted(name for name, it in self._source.groups.items() if it & missing)
            self._say(
                f"note: also installing {', '.join(groups)}, as a command runs {min(missing)}"
            )
            self._install(uv, self._source.export(uv, groups), python)
        if _lacks_setuptools(uv.venv):
            # Packages of that age import `pkg_resources`, which later versions lack.
            batch = Batch(["setuptools<81"], self._pip.indexes, places=self._pip.places)
            self._install(uv, [batch], python)
        if self._project.inputs.linked:
            _check_nothing_is_left_behind(uv.copy, self._project.inputs.project)
        if self._project.adds_package:
            self._add_package(uv, python)
        launchers.write(uv.venv, self._launchers)
        detach(uv.venv, python, scratch)

    def _install_for_any(self, uv: Uv, batches: Sequence[Batch]) -> str:
        """Return the first Python for which the installation works."""
        failures: list[ValueError] = []
        for python in self._pythons:
            if failures:
                self._say(f"that failed; trying {python}, which the project allows too")
                uv.make_venv(_interpreter(python))
            try:
                self._install(uv, batches, python)
            except (InstallerFailed, Misfit) as failure:
                failures.append(failure)
                if isinstance(failure, InstallerFailed) and not install_failures.is_of_python(
                    failure.lines
                ):
                    break
            else:
                return python
        raise failures[0]

    def _install(self, uv: Uv, batches: Sequence[Batch], python: str) -> None:
        options = ["--python-version", self._platform.version_of(python)]
        options += ["--python-platform", target(self._platform)]
        for batch in batches:
            is_linking = self._project.local.are_editable or batch.is_linked_as_it_says
            linking = [] if is_linking else ["--no-editable"]
            uv.install([*options, *linking, *batch.places, *batch.arguments], batch.indexes)
        if why := _why_foreign(uv.venv, python, self._platform):
            raise Misfit(
                "a dependency has no wheel for the cluster, and what was compiled here does not "
                f"fit: {why}. Deploy from a machine like the cluster's, or build an image with "
                "--build"
            )

    def _add_package(self, uv: Uv, python: str) -> None:
        self._project.package.make_buildable(uv.copy)
        arguments = [*self._pip.places, "--no-deps", "--no-sources", "--editable", "."]
        try:
            batch = Batch(arguments, self._pip.indexes, is_linked_as_it_says=True)
            self._install(uv, [batch], python)
            _check_nothing_is_left_behind(uv.copy, self._project.inputs.project)
        except ValueError:
            # Many applications describe a package that nobody has ever built.
            if self._is_package_run:
                raise
            self._say("note: the project cannot be installed as a package; it runs from its folder")


def _named(tasks: Mapping[str, Mapping[str, object]], words: Set[str]) -> list[object]:
    return [task for own in tasks.values() for name, task in own.items() if name in words]


def _lacks_setuptools(venv: Path) -> bool:
    """Return whether a package needs setuptools. Old tools have left it out of their locks."""
    about = (each.read_bytes() for each in venv.glob("lib/*/site-packages/*.dist-info/METADATA"))
    is_needed = any(
        re.search(rb"(?m)^Requires-Dist: setuptools(?![-\w])[^;\n]*$", it) for it in about
    )
    return is_needed and "setuptools" not in installed_versions(venv)


def _why_foreign(venv: Path, python: str, platform: Platform) -> str:
    """Judge the packages as they will be packed: for `python`, without this machine's Python."""
    with tempfile.TemporaryDirectory() as name:
        Path(name, "lib").mkdir()
        Path(name, "lib", python).symlink_to(next(venv.glob("lib/*")))
        return foreign_environments.of_venv(Path(name), platform)


def _interpreter(python: str) -> str:
    return interpreters.installed(os.environ.get("PATH", "")).get(python, sys.executable)


def _check_nothing_is_left_behind(copy: Path, project: Path) -> None:
    for made in (*copy.rglob("*.so"), *copy.rglob("*.py")):
        name = made.relative_to(copy)
        if "build" not in name.parts and not (project / name).exists():
            raise ValueError(
                f"installing the project writes {name}, which the folder lacks; install it there "
                f"and add --include {name}, or build an image with --build"
            )


def detach(venv: Path, python: str, scratch: Path) -> None:
    """Remove credentials, and the paths of this machine and of the temporary copy, from a virtual
    environment, so that the same inputs always give the same image.
    """
    (library,) = (venv / "lib").iterdir()
    packages = library.rename(library.with_name(python)) / "site-packages"
    for each in (venv / "bin").iterdir():
        if each.is_symlink() or re.match("(de)?activate[._]|pydoc.bat", each.name):
            each.unlink()
    (venv / "pyvenv.cfg").write_text("home = /usr/bin\n")
    for each in (path for pattern in _WITH_PATHS for path in packages.glob(pattern)):
        each.write_bytes(each.read_bytes().replace(os.fsencode(scratch), b""))
    for origin in packages.glob("*.dist-info/direct_url.json"):
        origin.write_text(re.sub(r'\?[^"#]*', "", without_credentials(origin.read_text())))
    for record in packages.glob("*.dist-info/RECORD"):
        record.with_name("uv_cache.json").unlink(missing_ok=True)
        record.write_bytes(re.sub(rb",sha256=[-\w]+,\d+", b",,", record.read_bytes()))
