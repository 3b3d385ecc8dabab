"""Reads a project's files. The functions raise OSError, and ValueError with the file's name.

A missing file counts as empty.
"""

import codecs
import contextlib
import json
import re
import tomllib
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

from packaging.requirements import InvalidRequirement, Requirement

from podling.aiokit.files import input_files

PYPROJECT: Final = "pyproject.toml"
_MARKS: Final = {
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
    codecs.BOM_UTF8: "utf-8-sig",
}
_CODING: Final = re.compile(rb"(?:.*\n)??#.*coding[:=]\s*([-\w.]+)")


def text(path: Path) -> str:
    """Return a file's text. As for pip, a byte order mark or a comment may name its encoding."""
    content = input_files.read(path) if path.is_file() else b""
    named = found[1].decode() if (found := _CODING.match(content)) else "utf-8"
    encoding = next((it for mark, it in _MARKS.items() if content.startswith(mark)), named)
    with contextlib.suppress(UnicodeError, LookupError):
        if "\0" not in (decoded := content.decode(encoding)):
            return re.sub(r"\r\n?", "\n", decoded)
    raise ValueError(f"{path.name} is not {encoding.upper()} text; save the file as UTF-8")


def toml(path: Path) -> dict[str, Any]:
    return _parsed(path, tomllib.loads)


def json_object(path: Path) -> dict[str, Any]:
    return _parsed(path, json.loads)


def requirements(lines: Iterable[object]) -> list[Requirement]:
    """Return those of the lines that are named requirements."""
    found = []
    for line in lines:
        with contextlib.suppress(InvalidRequirement):  # It is a path, or uv will say what is wrong.
            found += [Requirement(line)] if isinstance(line, str) else []
    return found


def _parsed(path: Path, parse: Callable[[str], dict[str, Any]]) -> dict[str, Any]:
    content = text(path)
    try:
        return parse(content) if content else {}
    except ValueError as error:
        raise ValueError(f"{path.name}: {error}") from None
