"""Packages that uv and npm can install without a registry."""

import inspect
import io
import json
import tarfile

MACH_O = b"\xcf\xfa\xed\xfe" + bytes(60)


def elf(machine=62, text=b""):
    return b"\x7fELF" + bytes(14) + machine.to_bytes(2, "little") + b"\0" + text + b"\0"


def wheel(folder, name, tag="py3-none-any", files=None, version="1.0"):
    """Write a wheel that installs the program `name`. `package` embeds this function's source."""
    import pathlib
    import zipfile

    about = f"{name}-{version}.dist-info"
    files = (files or {f"{name}.py": f"def main(): print('{name} for {tag}')"}) | {
        f"{about}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
        f"{about}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n",
        f"{about}/entry_points.txt": f"[console_scripts]\n{name} = {name}:main\n",
    }
    path = pathlib.Path(folder, f"{name}-{version}-{tag}.whl")
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as archive:
        for each, content in files.items():
            archive.writestr(each, content)
        archive.writestr(f"{about}/RECORD", "".join(f"{each},,\n" for each in files))
    return path.name


def package(name, tag="py3-none-any", files=None, more="", writes="shop.egg-info"):
    """Return the files of a source package. Like setuptools, its backend writes where it runs."""
    backend = f"""{inspect.getsource(wheel)}
import os

def build_wheel(folder, *_, **__):
    return wheel(folder, {name!r}, {tag!r}, {files!r})

def build_editable(folder, *_, **__):
    open({writes!r}, "w").close()
    return wheel(folder, {name!r}, files={{"{name}.pth": os.path.abspath("src")}})
"""
    settings = f"""
[build-system]
requires = []
build-backend = "backend"
backend-path = ["."]
[project]
name = "{name}"
version = "1.0"
{more}
"""
    return {"backend.py": backend, "pyproject.toml": settings}


def tarball(path, files=None, **manifest):
    content = {"package.json": json.dumps({"version": "1.0.0", **manifest}), **(files or {})}
    path.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(path, "w:gz") as archive:
        for name, text in content.items():
            entry = tarfile.TarInfo(f"package/{name}")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
