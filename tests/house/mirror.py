"""A package index and a mirror of Python's builds on loopback, made from what this machine has."""

import io
import json
import shlex
import subprocess
import sys
import sysconfig
import tarfile
import zipfile
from pathlib import Path

from uv import find_uv_bin

VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
PYTHON = Path(sys.executable).resolve()


def forwarder(program):
    """Return a script that runs `program`. It is much cheaper to pack than the program itself."""
    return f'#!/bin/sh\nexec {shlex.quote(str(program))} "$@"\n'


def write_wheel(path, files, requires=()):
    name, version = path.name.split("-")[:2]
    info = f"{name}-{version}.dist-info"
    metadata = [f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}", *requires]
    files = files | {
        f"{info}/METADATA": "\n".join(metadata) + "\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    files[f"{info}/RECORD"] = "".join(f"{each},,\n" for each in (*files, f"{info}/RECORD"))
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as wheel:
        for each, text in files.items():
            entry = zipfile.ZipInfo(each)
            entry.external_attr = 0o100755 << 16
            wheel.writestr(entry, text)


def write_archive(path, files):
    path.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(path, "w:gz") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(text.encode()), 0o755
            archive.addfile(entry, io.BytesIO(text.encode()))


def fill(root, trace):
    """Write the mirror's files. Building `library` 2, which has no wheel, creates `trace`."""
    uv = {"uv-1.0.data/scripts/uv": forwarder(find_uv_bin())}
    write_wheel(root / "simple/uv/uv-1.0-py3-none-any.whl", uv)
    write_wheel(root / "simple/library/library-1-py3-none-any.whl", {"library.py": ""})
    source = {
        "library-2/pyproject.toml": build_system("compiler"),
        "library-2/compiler.py": f"open({str(trace)!r}, 'w').close()",
    }
    write_archive(root / "simple/library/library-2.tar.gz", source)
    variables = next(Path(sysconfig.get_path("stdlib")).glob("_sysconfigdata_*.py"))
    python = {
        f"python/bin/python{VERSION}": forwarder(PYTHON),
        f"python/lib/python{VERSION}/{variables.name}": (
            "# system configuration generated and used by the sysconfig module\n"
            "build_time_vars = {}\n"
        ),
    }
    write_archive(root / "python.tar.gz", python)


def build_system(backend):
    return f'[build-system]\nrequires = []\nbuild-backend = "{backend}"\nbackend-path = ["."]\n'


def python_downloads(url):
    """Return a list of downloads for uv, in which this platform's build is at `url`.

    uv's own list has the checksums of the real builds, so a mirror alone cannot replace them.
    """
    listing = [find_uv_bin(), "python", "list", f"cpython@{VERSION}", "--only-downloads"]
    options = ["--offline", "--no-cache", "--no-config", "--output-format", "json"]
    real = json.loads(subprocess.check_output([*listing, *options], env={}))[0]
    build = real["version_parts"] | {
        "name": "cpython",
        "arch": {"family": real["arch"], "variant": None},
        "os": real["os"],
        "libc": real["libc"],
        "prerelease": "",
        "url": url,
        "sha256": None,
        "variant": None,
    }
    return json.dumps({real["key"]: build})
