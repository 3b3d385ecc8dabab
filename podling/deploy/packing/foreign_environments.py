"""Detects a virtual environment or `node_modules` that was installed for another platform.

The functions return the reason as a clause for an error message, or "" if they find none. They look
at the package metadata that installers write, and at locally compiled files.
"""

import contextlib
import glob
import json
import mmap
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from podling.aiokit.system import architectures
from podling.cluster.platforms import Platform

_OTHER_SYSTEMS: Final = {
    b"\xcf\xfa\xed\xfe": "macOS",
    b"\xca\xfe\xba\xbe": "macOS",
    b"MZ\x90\x00": "Windows",
    b"MZx\x00": "Windows",
}
_ELF_MACHINES: Final = {3: "386", 21: "ppc64le", 40: "arm", 62: "amd64", 183: "arm64"}
_OF_A_MAC: Final = re.compile(r"(?m)^home *= *(/(Users|Library|opt/homebrew)/|.*/Cellar/)")
_LINUX_TAG: Final = re.compile(r"(many|musl|)linux(?:_(\d+)_(\d+)|\d*)_(\w+)")
_ADDONS: Final = "build/Release/*.node", "lib/binding/*/*.node"
"""Where install scripts put the native addons that they compile or download.

`prebuilds` is not checked, because it has binaries for all platforms.
"""


def refuse(project: str, venv: str, platform: Platform) -> None:
    """Raise ValueError if a project's `.venv` or `node_modules` cannot run on the platform."""
    modules = Path(project, "node_modules")
    found = {venv: venv and of_venv(Path(venv), platform), modules: of_modules(modules, platform)}
    for path, why in found.items():
        if why:
            raise ValueError(f"{path} cannot run in this machine's pods: {why}; install it again")


def of_venv(venv: Path, platform: Platform) -> str:
    """Return why a virtual environment cannot run on the platform, or "".

    The caller must check that the platform has the environment's Python version.
    """
    with contextlib.suppress(OSError):
        is_gone = not (venv / "bin/python").exists()  # As in a folder that was copied.
        if is_gone and _OF_A_MAC.search(os.fsdecode((venv / "pyvenv.cfg").read_bytes())):
            return "its Python is for macOS"
    if other := _system_of(venv / "bin/python", platform):
        return f"its Python is for {other}"
    for wheel in sorted(venv.glob("lib/*/site-packages/*.dist-info/WHEEL")):
        if other := _of_wheel(wheel, platform):
            return f"its package {wheel.parent.name.partition('-')[0]} is for {other}"
    return ""


def of_modules(modules: Path, platform: Platform) -> str:
    """Return why a `node_modules` cannot run on the platform, or ""."""
    wanted = npm_names(platform)
    chosen = defaultdict[str, dict[str, str]](dict)
    for package in _packages(str(modules)):
        name, fields = package.rpartition("node_modules/")[2], _manifest(package)
        for key in wanted:
            match fields.get(key):
                case [str(only)] if not only.startswith("!"):
                    chosen[key].setdefault(only, name)
        addons = (each for it in _ADDONS for each in glob.glob(it, root_dir=package))
        others = [of_program(Path(package, each), platform) for each in addons]
        if others and all(others):
            return f"its package {name} is for {others[0]}"
    # Installers may add the variants for other systems to the one that is needed.
    for key, value in wanted.items():
        if chosen[key] and value not in chosen[key]:
            other, name = min(chosen[key].items())
            return f"its package {name} is for {other}"
    return ""


def manifests(modules: Path) -> dict[Path, dict[str, Any]]:
    """Return the package.json of each package in a `node_modules`, by the package's directory."""
    return {Path(each): _manifest(each) for each in _packages(str(modules))}


def npm_names(platform: Platform) -> dict[str, str]:
    """Return the platform's `os`, `cpu` and `libc`, spelled as in a `package.json`."""
    different = {"amd64": "x64", "386": "ia32", "ppc64le": "ppc64"}
    cpu = different.get(platform.architecture, platform.architecture)
    return {"os": "linux", "cpu": cpu, "libc": "glibc" if platform.glibc else "musl"}


def of_program(path: Path, platform: Platform) -> str:
    """Return what a compiled file needs that the platform lacks, such as `macOS` or `glibc 2.38`.

    The result is "" if the file can run on the platform.
    """
    if other := _system_of(path, platform):
        return other
    with (
        contextlib.suppress(OSError, ValueError),
        path.open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content,
    ):
        needed = max(map(int, re.findall(rb"\0GLIBC_2\.(\d+)", content)), default=0)
        if needed and (2, needed) > platform.glibc:
            return f"glibc 2.{needed}"
        if platform.glibc and content.find(b"\0libc.musl-") >= 0:
            return "musl"
        abis = re.findall(rb"\0node_register_module_v(\d+)", content)
        if abis and platform.node_abi and platform.node_abi.encode() not in abis:
            return f"another Node.js than {platform.node}"
    return ""


def _system_of(path: Path, platform: Platform) -> str:
    try:
        with path.open("rb") as file:
            header = file.read(20)
    except OSError:
        return ""
    if not header.startswith(b"\x7fELF"):
        return _OTHER_SYSTEMS.get(header[:4], "")
    machine = _ELF_MACHINES.get(int.from_bytes(header[18:], "little"), platform.architecture)
    return "" if machine == platform.architecture else f"linux/{machine}"


def _of_wheel(wheel: Path, platform: Platform) -> str:
    tags = re.findall(r"(?m)^Tag: *\S+-(\S+)-(\S+)", wheel.read_text(errors="replace"))
    systems: list[str] = [each for _, several in tags for each in several.split(".")]
    if systems and not any(_is_for(each, platform) for each in systems):
        return systems[0]
    python = wheel.parents[2].name.replace("python", "cp").replace(".", "")
    if tags and all(abi.startswith("cp") and abi != python for abi, _ in tags):
        return f"another Python ({tags[0][0]})"
    record = wheel.with_name("RECORD")
    if any(each.startswith("linux_") for each in systems) and record.exists():
        # Such a tag does not say which C library the compiler has used.
        files = re.findall(r"(?m)^([^,\n]+\.so),", record.read_text(errors="replace"))
        others = (of_program(wheel.parents[1] / each, platform) for each in files)
        return next(filter(None, others), "")
    return ""


def _is_for(tag: str, platform: Platform) -> bool:
    if not (found := _LINUX_TAG.fullmatch(tag)):
        return tag == "any"
    kind, major, minor, machine = found.groups()
    needed = int(major or 2), int(minor or 0)
    has_library = {"many": needed <= platform.glibc, "musl": not platform.glibc, "": True}[kind]
    return has_library and architectures.in_go(machine) == platform.architecture


def _packages(folder: str) -> Iterator[str]:
    """Yield the directory of each package, also of those in other packages and in pnpm's store."""
    try:
        with os.scandir(folder) as listing:
            found = sorted(each.path for each in listing if each.is_dir(follow_symlinks=False))
    except OSError:
        return
    for path in found:
        if os.path.basename(path).startswith(("@", ".pnpm")):
            yield from _packages(path)
        else:
            yield path
            yield from _packages(f"{path}/node_modules")


def _manifest(package: str) -> dict[str, Any]:
    try:
        fields = json.loads(Path(package, "package.json").read_bytes())
    except OSError, ValueError:
        return {}
    return fields if isinstance(fields, dict) else {}
