"""Makes a virtual environment independent of its own path, and of those of its project and Python.

Scripts take `python` from PATH, on which the environment comes first. Editable installs get paths
relative to the environment. The interpreter and `pyvenv.cfg` become links into a directory that the
node fills for each container.
"""

import os
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

from podling.aiokit.text.terminal_text import one_line
from podling.deploy.packing.packed_files import Entry, PackedFiles
from podling.node.runtime.packed_label import APP, OF_MACHINE, PYTHON_NAME, Python

MAX_SCRIPT: Final = 16 << 20
_REPLACED: Final = re.compile(
    rf"pyvenv\.cfg|\.lock|{re.escape(OF_MACHINE)}|bin/((python|pypy)[\d.]*t?|[aA]ctivate\.\w+)"
)
_SHEBANG: Final = re.compile(
    # Installers use the first form if the path is long or has a space.
    r"""#!/bin/sh\n'''exec' (?P<quote>["']?)(?P<quoted>/.+?)(?P=quote) "\$0" "\$@"\n' '''.*\n"""
    r"|#! ?(?P<plain>/.*?/(?:python|pypy)[\d.]*t?)(?P<options> .*)?\n"
)
_EDITABLE: Final = re.compile(r"lib\w*/[^/]+/site-packages/([^/]+\.pth|_[^/]*editable[^/]*\.py)")
_PATH_LITERAL: Final = re.compile(r"""(?<![\w"'])r?(["'])(/[^"'\\\n]+)\1""")


class PackedVenv:
    """Lists the files of a virtual environment for packing, rewritten to work at another path.

    Methods raise ValueError and OSError.
    """

    def __init__(self, venv: str, files: PackedFiles) -> None:
        self._venv = venv
        self._files = files
        self._place = files.place(venv)
        self._outside: set[str] = set()

    def python(self) -> Python:
        venv = Path(self._venv)
        names = [path.parent.name for path in venv.glob("lib/*/site-packages")]
        names = [*filter(PYTHON_NAME.fullmatch, names)]
        if not (venv / "pyvenv.cfg").is_file() or len(names) != 1:
            raise ValueError(
                f"{venv} cannot be packed, because it is not a virtual environment of one Python; "
                "make one with `python -m venv`, or deactivate it if the project needs none"
            )
        lines = os.fsdecode((venv / "pyvenv.cfg").read_bytes()).splitlines()
        pairs = (line.partition("=") for line in lines)
        settings = {key.strip(): value.strip() for key, _, value in pairs}
        link = venv / "bin/python"
        home = (
            os.path.dirname(os.path.realpath(link)) if link.is_symlink() else settings.get("home")
        )
        path = os.path.join(home or "/usr/bin", names[0])
        system = settings.get("include-system-site-packages", "").lower() == "true"
        return Python(self._place.removeprefix(f"{APP}/"), names[0], os.path.realpath(path), system)

    def entries(self) -> Iterator[Entry]:
        for entry in self._files.of_environment(self._venv, _REPLACED):
            yield self._relocated(entry) if entry.status else entry
        yield Entry(f"{self._place}/{OF_MACHINE}")
        yield Entry(f"{self._place}/pyvenv.cfg", link=f"{OF_MACHINE}/pyvenv.cfg")
        for name in ("python", "python3", self.python().name):
            yield Entry(f"{self._place}/bin/{name}", link=f"../{OF_MACHINE}/bin/python")

    def notes(self) -> list[str]:
        return [
            f"the virtual environment refers to {one_line(path)}, which is not packed"
            for path in sorted(self._outside)
        ]

    def _relocated(self, entry: Entry) -> Entry:
        inner = entry.name.removeprefix(f"{self._place}/")
        if inner == "bin/activate":
            return entry._replace(content=b"# A packed environment is always active.\n")
        if inner.startswith("bin/"):
            return self._script(entry)
        if not _EDITABLE.fullmatch(inner):
            return entry
        text = os.fsdecode(Path(entry.source).read_bytes())
        if inner.endswith(".pth"):
            text = re.sub(r"(?m)^/.*", partial(self._relative_line, entry.name), text)
        else:
            text = _PATH_LITERAL.sub(partial(self._expression, entry.name), text)
        return entry._replace(content=os.fsencode(text))

    def _script(self, entry: Entry) -> Entry:
        with open(entry.source, "rb") as file:
            if file.read(2) != b"#!" or os.fstat(file.fileno()).st_size > MAX_SCRIPT:
                return entry
            text = os.fsdecode(b"#!" + file.read())
        if not (found := _SHEBANG.match(text)):
            return entry
        if not self._is_of_a_venv(Path(found["quoted"] or found["plain"])):
            return entry
        command = f"-S python{found['options']}" if found["options"] else "python"
        return entry._replace(
            content=os.fsencode(f"#!/usr/bin/env {command}\n{text[found.end() :]}")
        )

    def _is_of_a_venv(self, python: Path) -> bool:
        """Return whether the interpreter in a script's `#!` line belongs to a virtual environment.

        The scripts of a copied or moved environment name its former path, which may no longer
        exist.
        """
        home = python.parent.parent
        is_venv = os.path.exists(home / "pyvenv.cfg") or not os.path.exists(python.parent)
        is_python = python.parent.name == "bin" and python.name.startswith(("python", "pypy"))
        return (is_python and is_venv) or os.path.realpath(python.parent) == f"{self._venv}/bin"

    def _relative_line(self, file: str, line: re.Match[str]) -> str:
        place = self._placed(line[0].rstrip())
        return os.path.relpath(place, os.path.dirname(file)) if place else line[0]

    def _expression(self, module: str, literal: re.Match[str]) -> str:
        """Return a Python expression that computes a path literal from the module's `__file__`."""
        if not (place := self._placed(literal[2])):
            return literal[0]
        depth = module.removeprefix(APP).count("/")
        return f"(__file__.rsplit('/', {depth})[0] + {place.removeprefix(APP)!a})"

    def _placed(self, path: str) -> str:
        place = self._files.place(os.path.realpath(path))
        if not place and os.path.exists(path):
            self._outside.add(path)
        return place
