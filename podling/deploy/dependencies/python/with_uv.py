"""Makes a virtual environment with uv, for the cluster's platform and Python version.

This machine need not have that platform or version. Source distributions are then built with its
own Python, which works for pure Python. Compiled code that cannot run on the cluster is detected
afterwards and refused.
"""

import os
import re
import shutil
import sys
from pathlib import Path
from typing import Final

from podling.cluster.platforms import Platform
from podling.deploy.dependencies import installers
from podling.deploy.dependencies.python.project import LOCK, PYPROJECT, PythonProject
from podling.deploy.packing import foreign_environments
from podling.node.runtime import interpreters

VENV: Final = ".venv"
_MACHINES: Final = {"amd64": "x86_64", "arm64": "aarch64"}
_MANYLINUX: Final = 17, 28, *range(31, 41)
"""The minor versions of glibc that uv can install for."""
_WITH_PATHS: Final = "*.pth", "_*editable*.py", "*.dist-info/direct_url.json"


def target(platform: Platform) -> str:
    """Return uv's name for a platform. Raises ValueError."""
    if not (machine := _MACHINES.get(platform.architecture)):
        raise ValueError(f"uv cannot install for {platform.name}; make a .venv on such a machine")
    if not platform.glibc:
        return f"{machine}-unknown-linux-musl"
    minor = max((each for each in _MANYLINUX if (2, each) <= platform.glibc), default=17)
    return f"{machine}-manylinux_2_{minor}"


def install(
    project: PythonProject, python: str, platform: Platform, entry: Path, scratch: Path
) -> None:
    """Install the project's requirements into a new `.venv` in the cache directory `entry`. Raises
    ValueError and OSError.

    Raises ValueError and OSError.
    """
    venv, copy = entry / VENV, project.inputs.copy(scratch)
    own = interpreters.installed(os.environ.get("PATH", "")).get(python, sys.executable)
    program = _program()

    def uv(*arguments: str | Path) -> None:
        installers.run([program, *arguments], copy, {"UV_PYTHON_DOWNLOADS": "never"})

    uv("venv", "--quiet", "--no-project", "--python", own, venv)
    wanted = ["--requirements", project.file]
    linking = [] if project.is_editable else ["--no-editable"]
    if project.file == LOCK:
        project.check_lock()
        wanted[1] = "pylock.podling.toml"
        uv("export", "--quiet", "--frozen", "--no-dev", *linking, "--output-file", wanted[1])
    elif project.file == PYPROJECT and project.is_package:
        wanted = ["--editable", "."]
    # With hard links, editing a file in another environment would change this one too.
    options = ["--python", str(venv), "--link-mode", "copy", *linking]
    options += ["--python-version", platform.version_of(python)]
    uv("pip", "install", *options, "--python-platform", target(platform), *wanted)
    if project.inputs.linked:
        _check_nothing_is_left_behind(copy, project.inputs.project)
    _detach(venv, python, scratch)
    if why := foreign_environments.of_venv(venv, platform):
        raise ValueError(
            f"a dependency has no wheel for the cluster, and what was compiled here does not fit: "
            f"{why}. Deploy from a machine like the cluster's, or build an image with --build"
        )


def _program() -> str:
    import uv

    try:
        return uv.find_uv_bin()
    except FileNotFoundError:
        if found := shutil.which("uv"):
            return found
        raise ValueError("uv is missing; install Podling again") from None


def _check_nothing_is_left_behind(copy: Path, project: Path) -> None:
    for made in (*copy.rglob("*.so"), *copy.rglob("*.py")):
        name = made.relative_to(copy)
        if "build" not in name.parts and not (project / name).exists():
            raise ValueError(
                f"installing the project writes {name}, which the folder lacks; install it there "
                f"and add --include {name}, or build an image with --build"
            )


def _detach(venv: Path, python: str, scratch: Path) -> None:
    """Remove the paths of this machine and of the temporary copy from a virtual environment, so
    that the same inputs always give the same image.
    """
    (library,) = (venv / "lib").iterdir()
    packages = library.rename(library.with_name(python)) / "site-packages"
    for each in (venv / "bin").iterdir():
        if each.is_symlink() or re.match("(de)?activate[._]|pydoc.bat", each.name):
            each.unlink()
    (venv / "pyvenv.cfg").write_text("home = /usr/bin\n")
    for each in (path for pattern in _WITH_PATHS for path in packages.glob(pattern)):
        each.write_bytes(each.read_bytes().replace(os.fsencode(scratch), b""))
    for record in packages.glob("*.dist-info/RECORD"):
        record.with_name("uv_cache.json").unlink(missing_ok=True)
        record.write_bytes(re.sub(rb",sha256=[-\w]+,\d+", b",,", record.read_bytes()))
