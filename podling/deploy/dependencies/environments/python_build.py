"""Makes a copy of the packed environment that runs on this machine, for a project's build."""

import hashlib
import json
import os
import re
import shutil
import sys
from functools import partial
from pathlib import Path
from typing import Final

from podling.cluster import platforms
from podling.deploy.dependencies.environments.directory import Directory
from podling.deploy.dependencies.installers import InstallerFailed
from podling.deploy.dependencies.python import with_uv
from podling.deploy.dependencies.python.indexes import Indexes
from podling.deploy.dependencies.python.pip_settings import PipSettings
from podling.deploy.dependencies.python.uv_program import Uv
from podling.deploy.packing import foreign_environments
from podling.node.runtime import interpreters

_SHEBANG: Final = re.compile(
    rb"#!/bin/sh\n'''exec' .*\n' '''.*\n|#!.*/(python|pypy)[\d.]*t?( .*)?\n"
)
_OF_THE_VENV: Final = re.compile(r"(python|pypy)[\d.]*t?|(de)?activate.*", re.IGNORECASE)


class BuildEnvironment:
    """Methods raise ValueError and OSError."""

    def __init__(self, directory: Directory, packed: Path) -> None:
        self._directory = directory
        self._packed = packed
        self._python = next(packed.glob("lib/*/site-packages")).parent.name
        own = packed / "bin/python"
        found = interpreters.installed(os.environ.get("PATH", "")).get(self._python, "")
        is_own = own.exists() and not foreign_environments.of_program(own, platforms.own())
        self._interpreter = os.path.realpath(own) if is_own else found

    def beside(self, copy: Path) -> Path:
        """Make the environment beside the project's copy, and return its `bin`."""
        venv = copy.with_name(f"{copy.name}-python")
        Uv(copy.parent, venv, PipSettings({})).make_venv(self._interpreter or sys.executable)
        packages = _packages(venv)
        sources = [self._packed]
        here = platforms.own()
        is_like = sys.platform == "linux" and not foreign_environments.of_venv(self._packed, here)
        if not (self._interpreter and is_like) and (pins := self._compiled()):
            digest = hashlib.sha256(ascii([pins, packages.parent.name, self._packed]).encode())
            what = f"{len(pins)} compiled packages again, for this machine's part in the build"
            entry = self._directory.entry(
                digest.hexdigest()[:32], what, partial(self._install, pins)
            )
            sources.append(entry / with_uv.VENV)
        for each in sources:
            # These are copies and not links, since Python writes bytecode beside its modules.
            shutil.copytree(
                _packages(each), packages, dirs_exist_ok=True, ignore_dangling_symlinks=True
            )
            _copy_programs(each, venv)
        project = re.compile(re.escape(os.fsencode(self._directory.path)) + rb"""(?=[/'"\n]|$)""")
        for each in (*packages.glob("*.pth"), *packages.glob("_*editable*.py")):
            each.write_bytes(project.sub(lambda _: os.fsencode(copy), each.read_bytes()))
        return venv / "bin"

    def _compiled(self) -> list[str]:
        """Return a requirement for the exact version of each package that is not pure Python."""
        pins = []
        for wheel in sorted(_packages(self._packed).glob("*.dist-info/WHEEL")):
            if not re.search(r"(?m)^Tag: .*-any\s*$", wheel.read_text(errors="replace")):
                name, _, version = wheel.parent.name.removesuffix(".dist-info").partition("-")
                pins.append(_origin(wheel.parent) or f"{name}=={version}")
        return pins

    def _install(self, pins: list[str], entry: Path, scratch: Path) -> None:
        project = self._directory.python
        uv = Uv(project.inputs.copy(scratch), entry / with_uv.VENV, project.pip_settings())
        uv.make_venv(self._interpreter or sys.executable)
        project.source.check(uv)
        batches = project.source.export(uv, ())
        urls = [it for each in batches for it in (*each.indexes.extra, *each.origins)]
        main = next((each.indexes.main for each in batches if each.indexes.main), "")
        places = [it for each in batches for it in each.places]
        try:
            uv.install(["--no-deps", *places, *pins], Indexes(main, tuple(urls)))
        except InstallerFailed as failure:
            if self._interpreter:
                raise
            remedy = f"The build runs on this machine, so install {self._python} here"
            raise InstallerFailed("uv", failure.lines, remedy) from None
        with_uv.detach(uv.venv, _packages(uv.venv).parent.name, scratch)


def _origin(about: Path) -> str:
    """Return the URL of a package that has not come from an index, or ""."""
    path = about / "direct_url.json"
    origin = json.loads(path.read_bytes()) if path.exists() else {}
    if repository := origin.get("vcs_info"):
        return f"{repository['vcs']}+{origin['url']}@{repository['commit_id']}"
    return str(origin.get("url", ""))


def _packages(venv: Path) -> Path:
    return next(venv.glob("lib/*/site-packages"))


def _copy_programs(source: Path, venv: Path) -> None:
    start = f"#!/bin/sh\n'''exec' \"{venv}/bin/python\" \"$0\" \"$@\"\n' '''\n"
    for each in (source / "bin").iterdir():
        if each.is_file() and not _OF_THE_VENV.fullmatch(each.name):
            content = each.read_bytes()
            if found := _SHEBANG.match(content):
                content = os.fsencode(start) + content[found.end() :]
            (venv / "bin" / each.name).write_bytes(content)
            (venv / "bin" / each.name).chmod(0o755)
