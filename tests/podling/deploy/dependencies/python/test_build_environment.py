"""A build runs on this machine, with the project's dependencies and the copy's own code."""

import dataclasses
import os
import platform
import shutil
import subprocess

import pytest

from podling.cluster import platforms
from podling.deploy.dependencies.cache import Cache
from podling.deploy.dependencies.environments.directory import Directory
from podling.deploy.dependencies.environments.python import PythonEnvironment
from podling.deploy.packing.packing import Destination
from podling.deploy.reading.folder import Choices, Folder
from tests.podling.deploy.dependencies.made_packages import package, wheel
from tests.podling.deploy.packing.made_projects import write

pytestmark = pytest.mark.ci

FAR = {"name": "linux/arm64", "libc": "glibc 2.29", "pythons": ("python3.9",)}


@pytest.mark.parametrize("cluster", [{}, FAR])
def test_a_build_gets_programs_for_this_machine_that_import_from_the_copy(tmp_path, cluster):
    files = {"Procfile": "web: fast", "requirements.txt": "--no-index\n-f wheels\nfast"}
    shop = write(tmp_path / "shop", package("shop") | files | {"src/shop.py": ""})
    wheel(shop / "wheels", "fast", "cp39-cp39-manylinux_2_28_aarch64")
    wheel(shop / "wheels", "fast", own := f"py3-none-manylinux_2_17_{platform.machine()}")
    to = Destination(tmp_path / "store", dataclasses.replace(platforms.own(), **cluster))
    project, cache = Folder(shop, {}, Choices()).project(), Cache()
    environment = PythonEnvironment(Directory(shop, project, to, cache, print))
    environment.to_pack()
    copy = shutil.copytree(shop, tmp_path / "scratch/app")
    path = ":".join(map(str, [*environment.prepare_build(copy), os.defpath]))
    cache.close()
    line = "fast && python -c 'import shop; print(shop.__file__)'"
    printed = subprocess.check_output(["sh", "-c", line], cwd=copy, env={"PATH": path}, text=True)
    assert printed.splitlines() == [f"fast for {own}", f"{copy}/src/shop.py"]
