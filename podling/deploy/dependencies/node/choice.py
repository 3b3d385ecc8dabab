"""Chooses the package manager of a project, the versions of it that will do, and the lock file."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from podling.deploy.dependencies.node_workspace import (
    LOCKS,
    PNPM_SETTINGS,
    Workspace,
    read_text,
    read_yaml,
)

YARN_SETTINGS: Final = ".yarnrc.yml"
_YARNS: Final = {4: "2 || ~3.0", 5: "~3.1", 6: "3", 8: ">=4 <4.14", 9: "~4.14"}
"""The versions of Yarn that write each format of lock file. Any other would rewrite the file, which
an immutable installation refuses.
"""
_PNPMS: Final = {"5": "7", "6": "8", "9": "9 || 10"}
"""The versions of pnpm for each format. Version 11 ignores the settings in package.json."""
_USUAL: Final = {"npm": "*", "yarn": "1", "pnpm": "10"}


@dataclass(frozen=True, slots=True)
class Choice:
    name: str
    """Such as `npm`, `yarn` or `pnpm`."""
    lock: str = ""
    """The name of the lock file, if there is one."""
    named: str = ""
    """The version or range that the project names, if any."""
    reading: str = ""
    """The range of versions that suit the lock file's format, if that matters."""
    program: Path | None = None
    """The project's own copy of Yarn, if it has one."""

    @property
    def suitable(self) -> str:
        return self.reading or _USUAL[self.name]


def of(workspace: Workspace) -> Choice:
    """Return the choice for a workspace. Raises ValueError and OSError."""
    root, manifest = workspace.root, workspace.manifests[workspace.root]
    locks = [each for each in LOCKS if (root / each).is_file()]
    engines = manifest.get("engines") if isinstance(manifest.get("engines"), dict) else {}
    name, named = _named(manifest)
    if not name:
        tools = [LOCKS[each] for each in locks]
        if not tools and (root / PNPM_SETTINGS).is_file():
            tools = ["pnpm"]
        # Projects also write sentences such as "please-use-yarn" there, to keep a tool away.
        ranges = {at: str(it) for at, it in (engines or {}).items() if re.search(r"[\d*]", str(it))}
        wanted = [it for it in tools or _USUAL if it in ranges]
        name = (*wanted, *tools, "npm")[0]
        named = ranges.get(name, "")
    lock = next((each for each in locks if LOCKS[each] == name), "")
    if name == "yarn":
        return Choice(name, lock, named, _yarns(read_text(root / lock)), _own_yarn(root))
    return Choice(name, lock, named, _pnpms(root / lock) if name == "pnpm" else "")


def _named(manifest: dict[str, Any]) -> tuple[str, str]:
    if field := manifest.get("packageManager"):
        if not (found := re.fullmatch(r"\^?(\w+)(?:@([^+:/]+)(?:\+.*)?)?", str(field))):
            raise ValueError(
                "the packageManager in its package.json is not a name and a version; write it "
                'like "pnpm@10.4.1"'
            )
        return found[1], found[2] or ""
    match (manifest.get("devEngines") or {}).get("packageManager"):
        case {"name": str(name), **rest} | [{"name": str(name), **rest}, *_]:
            return name, str(rest.get("version", "")).partition("+")[0]
    return "", ""


def _yarns(lock: str) -> str:
    found = re.search(r"(?m)^__metadata:\s+version: (\d+)", lock)
    return _YARNS.get(int(found[1]), ">=4") if found else ""


def _pnpms(lock: Path) -> str:
    text = read_text(lock)
    if text.startswith("---") or "allowBuilds" in read_yaml(lock.with_name(PNPM_SETTINGS)):
        return ">=11"
    found = re.search(r"(?m)^lockfileVersion: \W?(\d+)", text)
    return _PNPMS.get(found[1], ">=11") if found else ""


def _own_yarn(root: Path) -> Path | None:
    path = read_yaml(root / YARN_SETTINGS).get("yarnPath")
    if not path and (
        found := re.search(r'(?m)^yarn-path "?([^"\n]+)', read_text(root / ".yarnrc"))
    ):
        path = found[1]
    return root / path if path and (root / path).is_file() else None
