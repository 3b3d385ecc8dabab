"""Finds the packages that are installed together with a directory, and reads their manifests."""

import glob
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePath
from typing import Any, Final

import yaml

MODULES: Final = "node_modules"
MANIFEST: Final = "package.json"
PNPM_SETTINGS: Final = "pnpm-workspace.yaml"
LOCKS: Final = {
    "npm-shrinkwrap.json": "npm",
    "package-lock.json": "npm",
    "pnpm-lock.yaml": "pnpm",
    "yarn.lock": "yarn",
    "bun.lock": "bun",
    "bun.lockb": "bun",
}
"""The tool of each lock file. Unless the project names a tool, the first file that exists wins."""
DEVELOPMENT: Final = "devDependencies"
PRODUCTION: Final = "dependencies", "optionalDependencies"


class Workspace:
    """The root package of a directory and its members. A lone package is a workspace of one.

    The constructor raises ValueError and OSError.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.root = _root_of(directory)
        self.manifests = {
            each: read_json(each / MANIFEST) for each in (self.root, *_members(self.root))
        }
        """The content of each package's package.json, by its directory."""

    @property
    def is_member(self) -> bool:
        """Whether the workspace's root lies above the directory, and so is not packed."""
        return self.root != self.directory

    @property
    def deployed(self) -> list[Path]:
        """The packages that are packed: all, or a member and those on which it depends."""
        if not self.is_member:
            return [*self.manifests]
        by_name = {it.get("name"): at for at, it in self.manifests.items() if at != self.root}
        found = [self.directory]
        for each in found:
            names = declared(self.manifests[each], *PRODUCTION, DEVELOPMENT)
            found += sorted({by_name[it] for it in names if it in by_name} - {*found})
        return found

    def names(self, *sections: str) -> set[str]:
        """Return the dependencies that the root and the packed packages have in these sections."""
        packages = self.root, *self.deployed
        return {name for each in packages for name in declared(self.manifests[each], *sections)}


def declared(manifest: Mapping[str, Any], *sections: str) -> dict[str, str]:
    """Return the range of each dependency in these sections of a package.json."""
    return {at: str(it) for each in sections for at, it in (manifest.get(each) or {}).items()}


def read_json(path: Path) -> dict[str, Any]:
    """Return a file's object, which is empty if the file is missing. Raises ValueError."""
    try:
        return dict(json.loads(path.read_bytes())) if path.is_file() else {}
    except TypeError, ValueError:
        raise ValueError(f"{path} is not a JSON object; correct the file") from None


def read_yaml(path: Path) -> dict[str, Any]:
    """Return a file's mapping, which is empty if the file is missing. Raises ValueError."""
    try:
        return dict(yaml.safe_load(read_text(path)) or {})
    except TypeError, ValueError, yaml.YAMLError:
        # The parser's own message quotes a line, which may have a token.
        raise ValueError(f"{path} is not a YAML mapping; correct the file") from None


def read_text(path: Path) -> str:
    return path.read_text(errors="replace") if path.is_file() else ""


def _root_of(directory: Path) -> Path:
    if (directory / MANIFEST).is_file() and not any((directory / it).is_file() for it in LOCKS):
        for below, each in zip((directory, *directory.parents), directory.parents, strict=False):
            if (below / ".git").exists():
                break
            if directory in _members(each):
                return each
    return directory


def _members(root: Path) -> list[Path]:
    patterns = read_yaml(root / PNPM_SETTINGS).get("packages")
    patterns = patterns or read_json(root / MANIFEST).get("workspaces") or []
    if isinstance(patterns, dict):
        patterns = patterns.get("packages") or []
    excluded = [os.path.normpath(it[1:]) for it in patterns if it.startswith("!")]
    found = {
        root / each
        for pattern in patterns
        for each in _matches(root, os.path.normpath(pattern))
        if not any(PurePath(each, MANIFEST).full_match(f"{it}/{MANIFEST}") for it in excluded)
    }
    return sorted(Path(os.path.normpath(it)) for it in found - {root} if (it / MANIFEST).is_file())


def _matches(root: Path, pattern: str) -> Iterator[str]:
    if "**" not in pattern:
        yield from (it for it in glob.glob(pattern, root_dir=root) if MODULES not in it.split("/"))
        return
    for folder, folders, _ in root.walk():
        folders[:] = [it for it in folders if it != MODULES and not it.startswith(".")]
        if (folder / MANIFEST).relative_to(root).full_match(f"{pattern}/{MANIFEST}"):
            yield str(folder.relative_to(root))
