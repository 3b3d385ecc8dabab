"""Splits text in the format of requirements.txt, and writes it in a form that uv accepts."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from packaging.utils import canonicalize_name

from podling.deploy.dependencies.python.indexes import Indexes, is_pypi
from podling.deploy.dependencies.python.sources.source import Batch

INDEX_OPTIONS: Final = "-i", "--index-url", "--extra-index-url"
OF_PACKAGES: Final = "", "-e", "--editable"
_OPTION: Final = re.compile(r"(--[-a-z]+|-[a-z])[ =]*(.*)")
_PATH: Final = re.compile(r"(?:[^@]*@ *)??(?:file:(?://)?)?([^\s\[;#@]+)(?:[\[;#].*| +[-;].*)?")
_EDITABLE_URL: Final = re.compile(r"(?m)^[ \t]*(?:-e|--editable)[ =]*(?=(?:\S+ *@ *)?git\+)")


def split(text: str) -> Iterator[tuple[str, str]]:
    """Yield each line's option, which is "" for a requirement, and its value."""
    for whole in text.replace("\\\n", " ").splitlines():
        if line := re.sub(r"(^|\s)#.*", "", whole).strip():
            found = _OPTION.fullmatch(line)
            yield (found[1], found[2]) if found else ("", line)


def local_path(requirement: str) -> str:
    """Return the file or folder that a requirement names, or ""."""
    found = _PATH.fullmatch(requirement)
    is_local = found and "://" not in found[1] and re.search(r"^\.|/|\.whl$", found[1])
    return unquote(found[1]) if found and is_local else ""


def write(path: Path, text: str) -> None:
    """Write requirements for uv, which cannot install a repository as editable."""
    path.unlink(missing_ok=True)
    path.write_text(_EDITABLE_URL.sub("", text), encoding="utf-8")


def index_urls(text: str) -> list[str]:
    return [value for option, value in split(text) if option in INDEX_OPTIONS]


def pinned(text: str, copy: Path, homes: Mapping[str, str], default: Indexes) -> list[Batch]:
    """Return the batches for an exported lock, so that each package comes from its own index.

    `homes` has the index of each package that does not come from `default`.
    """
    lines = defaultdict[str, list[str]](list)
    for option, value in split(text):
        if option in OF_PACKAGES:
            home = homes.get(canonicalize_name(re.split(r"[^-\w.]", value)[0]), "")
            lines["" if is_pypi(home) else home].append(f"{option} {value}".strip())
    batches = []
    for number, (home, own) in enumerate(lines.items()):
        write(path := copy / f"podling-{number}.txt", "\n".join(own))
        # Hashes keep a namesake out, so other indexes can serve the tools that build a package.
        indexes = Indexes(extra=(home,)) if all("--hash" in it for it in own) else Indexes(home)
        arguments = "--no-deps", "--requirements", path.name
        batches.append(Batch(arguments, indexes if home else default))
    return batches
