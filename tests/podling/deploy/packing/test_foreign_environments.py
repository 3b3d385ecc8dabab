"""Environments that were installed for another system are recognized, and no others."""

import json

import pytest

from podling.cluster.layout import Layout
from podling.cluster.platforms import Platform
from podling.deploy.packing import foreign_environments, packing
from podling.node.images.mapped_images import MappedImage
from tests.podling.deploy.dependencies.made_packages import MACH_O, elf
from tests.podling.deploy.packing.made_projects import write

DEBIAN = Platform("linux/amd64", "glibc 2.36", ("python3.14",), node="26.0.0", node_abi="147")
SITE = "lib/python3.14/site-packages"


def made(root, files):
    for name, content in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return root


def wheel(*tags, compiled=b""):
    return {
        f"{SITE}/a-1.dist-info/WHEEL": "".join(f"Tag: {each}\n" for each in tags),
        f"{SITE}/a-1.dist-info/RECORD": "a.so,,\n",
        f"{SITE}/a.so": compiled,
    }


@pytest.mark.parametrize(
    ("files", "other"),
    [
        (wheel("py2-none-any", "py3-none-any") | {"bin/python": elf()}, ""),
        (wheel("cp39-abi3-manylinux_2_36_x86_64"), ""),
        (wheel("cp314-cp314-manylinux_2_39_x86_64", "cp314-cp314-manylinux2014_x86_64"), ""),
        (wheel("cp314-cp314-linux_x86_64", compiled=elf(text=b"GLIBC_2.36")), ""),
        (wheel("cp314-cp314-linux_x86_64", compiled=elf(text=b"GLIBC_2.38")), "glibc 2.38"),
        (wheel("cp314-cp314-linux_x86_64", compiled=elf(text=b"libc.musl-x86_64")), "musl"),
        (wheel("cp313-cp313-linux_x86_64"), "another Python (cp313)"),
        (wheel("py3-none-manylinux_2_37_x86_64"), "manylinux_2_37_x86_64"),
        (wheel("py3-none-manylinux2014_aarch64"), "manylinux2014_aarch64"),
        (wheel("py3-none-musllinux_1_2_x86_64"), "musllinux_1_2_x86_64"),
        (wheel("py3-none-macosx_11_0_arm64"), "macosx_11_0_arm64"),
        (wheel("py3-none-win_amd64"), "win_amd64"),
        ({"bin/python": MACH_O}, "macOS"),
        ({"bin/python": elf(183)}, "linux/arm64"),
        ({"pyvenv.cfg": "home = /usr/local/Cellar/python/bin"}, "macOS"),
    ],
)
def test_a_venv_built_for_another_platform_is_detected(tmp_path, files, other):
    why = foreign_environments.of_venv(made(tmp_path, files), DEBIAN)
    assert why.partition(" is for ")[2] == other


def package(place, **fields):
    return {f"{place}/package.json": json.dumps(fields)}


@pytest.mark.parametrize(
    ("files", "other"),
    [
        (package("a", os=["!win32"]) | {"a/prebuilds/darwin/a.node": MACH_O}, ""),
        (package("gnu", libc=["glibc"]) | package("musl", libc=["musl"]), ""),
        ({"a/build/Release/a.node": elf(text=b"node_register_module_v147")}, ""),
        ({"a/lib/binding/mac/a.node": MACH_O, "a/lib/binding/linux/a.node": elf()}, ""),
        ({"a/package.json": "[", "b/package.json": "[]"}, ""),
        (package("@a/b", os=["darwin"]) | package("c", os=["darwin", "linux"]), "darwin"),
        (package("a/node_modules/b", os=["linux"], cpu=["arm64"]), "arm64"),
        (package(".pnpm/a@1/node_modules/a", libc=["musl"]), "musl"),
        ({"a/build/Release/a.node": b"MZ\x90\x00"}, "Windows"),
        (
            {"a/build/Release/a.node": elf(text=b"node_register_module_v127")},
            "another Node.js than 26.0.0",
        ),
    ],
)
def test_node_modules_built_for_another_platform_are_detected(tmp_path, files, other):
    why = foreign_environments.of_modules(made(tmp_path, files), DEBIAN)
    assert why.partition(" is for ")[2] == other


@pytest.mark.parametrize(
    "files",
    [{".venv/pyvenv.cfg": "home = /opt/homebrew/bin"}, package("node_modules/a", os=["darwin"])],
)
def test_image_pack_refuses_an_environment_built_for_another_platform(tmp_path, files):
    project = write(tmp_path / "shop", {".venv/bin/pip": ""} | files)
    image = MappedImage(project=str(project), venv=f"{project}/.venv")
    with pytest.raises(ValueError, match="cannot run in this machine's pods"):
        packing.pack(Layout(tmp_path / "cluster"), "shop", image)
