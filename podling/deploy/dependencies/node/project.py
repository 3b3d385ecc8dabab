"""Reads what a directory declares about its Node.js dependencies."""

import os
import re
from pathlib import Path
from typing import Any, Final

from podling.deploy.dependencies.inputs import Inputs
from podling.deploy.dependencies.node import choice
from podling.deploy.dependencies.node_workspace import (
    DEVELOPMENT,
    MANIFEST,
    PNPM_SETTINGS,
    PRODUCTION,
    Workspace,
    declared,
    read_json,
    read_text,
)
from podling.deploy.dependencies.usage import Usage

SETTINGS: Final = ".npmrc", ".yarnrc", choice.YARN_SETTINGS
"""The files that may name registries and hold credentials."""
_INPUTS: Final = (
    *SETTINGS, PNPM_SETTINGS, ".pnpmfile.cjs", ".pnpmfile.mjs", ".env.yarn", ".yarn/patches",
    ".yarn/plugins", "patches",
)  # fmt: skip
_OF_EACH_PACKAGE: Final = MANIFEST, "prisma"
"""A `postinstall` script often reads `prisma`."""
_COPIED: Final = re.compile(r"\{directory: ([^,]+), type: directory|tarball: file:([^,}]+)")
_PATCH: Final = re.compile(r"[^#:~]+\.patch")
_PLAIN_WORD: Final = re.compile(r"[a-z][-\w]*")
_USUAL_WORDS: Final = frozenset(
    "node npm npx yarn pnpm run start exec workspace workspaces sh bash env cd echo export set "  # noqa: SIM905
    "if then else fi production true false curl wget sleep localhost".split()
)


class NodeProject:
    """The Node.js dependencies of one directory, and those of them that its commands need.

    The constructor and the methods raise ValueError and OSError.
    """

    def __init__(self, directory: Path, usage: Usage) -> None:
        self.workspace = Workspace(directory)
        self.choice = choice.of(self.workspace)
        self._usage = usage
        root, lock = self.workspace.root, self.choice.lock
        self.inputs = Inputs(root, {root / each for each in (*_INPUTS, lock or MANIFEST)})
        of_npm = read_json(root / lock) if lock and self.choice.name == "npm" else {}
        self._locked: dict[str, dict[str, Any]] = of_npm.get("packages") or {}
        self._add_local_packages()
        self._production = self.workspace.names(*PRODUCTION)
        self._development = self.workspace.names(DEVELOPMENT) - self._production
        self.programs = self._locked_programs() or {
            each.rpartition("/")[2] for each in self._production | self._development
        }
        """The programs that the packages install. Unless npm's lock lists them, it is a guess."""

    @property
    def file(self) -> str:
        """The file from which to install, or "" if there is nothing to install."""
        is_needed = (
            self._production
            or any(at and not it.get("dev") for at, it in self._locked.items())
            or len(self.workspace.deployed) > 1
            or self.with_dev
            or self.may_need_dev(set())
        )
        path = self.workspace.root / (self.choice.lock or MANIFEST)
        return os.path.relpath(path, self.workspace.directory) if is_needed else ""

    @property
    def has_dependencies(self) -> bool:
        return bool(self._development or self.file)

    @property
    def with_dev(self) -> bool:
        """Whether the project's files show that the services need development dependencies."""
        programs = self._locked_programs() - self._locked_programs(with_dev=False)
        return bool(
            self._usage.words & programs
            or self._usage.preloaded & self._development
            or (self._usage.is_development and self._development)
        )

    def may_need_dev(self, installed: set[str]) -> bool:
        """Return whether a command has a word that may be a development dependency's program.

        Only npm's lock lists programs. With other files, it takes an installation to be sure.
        `installed` has the programs of the production dependencies.
        """
        if self._locked or not self._development:
            return False
        known = {*installed, *_USUAL_WORDS, *os.listdir(self.workspace.directory)}
        for path, manifest in self.workspace.manifests.items():
            known |= {path.name, str(manifest.get("name")).rpartition("/")[2]}
            known |= {*(manifest.get("scripts") or ())} - self._development
        return any(map(_PLAIN_WORD.fullmatch, self._usage.words - known))

    @property
    def packages(self) -> list[Path]:
        """The directories that may get a `node_modules`."""
        return [self.workspace.root, *sorted(self.inputs.linked - {self.workspace.root})]

    def _locked_programs(self, *, with_dev: bool = True) -> set[str]:
        packages = (it for it in self._locked.values() if with_dev or not it.get("dev"))
        return {name for each in packages for name in each.get("bin", ())}

    def _add_local_packages(self) -> None:
        """Add the packages that are linked, and the files that are copied or applied."""
        root, paths = self.workspace.root, self.inputs.paths
        self.inputs.linked |= self.workspace.manifests.keys() - {root}
        for folder, manifest in self.workspace.manifests.items():
            for source in declared(manifest, *PRODUCTION, DEVELOPMENT, "resolutions").values():
                kind, _, rest = source.partition(":") if source[:1] != "." else ("file", "", source)
                path = _normal(folder / rest)
                is_link = kind == "file" and self.choice.name == "npm" and path.is_dir()
                if kind in ("link", "portal") or (is_link and not self._locked):
                    self.inputs.linked.add(path)
                elif kind == "file" and not is_link:
                    paths.add(path)
                elif kind == "patch":
                    paths.update(_normal(root / it.lstrip("/")) for it in _PATCH.findall(rest))
        for each in self._locked.values():
            source = str(each.get("resolved", ""))
            if each.get("link") or source.startswith("file:"):
                found = self.inputs.linked if each.get("link") else paths
                found.add(_normal(root / source.removeprefix("file:")))
        if self.choice.name == "pnpm":
            copied = _COPIED.findall(read_text(root / self.choice.lock))
            paths.update(_normal(root / "".join(each)) for each in copied)
        paths.update(each / name for each in self.packages for name in _OF_EACH_PACKAGE)


def _normal(path: Path) -> Path:
    return Path(os.path.normpath(path))
