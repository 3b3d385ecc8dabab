"""A fresh clone gets its dependencies from uv or from buildah, and runs on a real cluster."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import abilities
from tests.e2e.shell import SMALL, Shell
from tests.e2e.waiting import fetch_directly
from tests.podling.deploy.dependencies.made_packages import package, wheel
from tests.podling.deploy.packing.made_projects import write

pytestmark = pytest.mark.e2e

SHOP = """
import os, greeting
from wsgiref.simple_server import make_server

def app(request, respond):
    respond("200 OK", [])
    return [greeting.TEXT]

def main():
    make_server("0.0.0.0", int(os.environ["PORT"]), app).serve_forever()
"""
COMPOSE = """
services:
  web: {build: {args: {WHO: buildah}}, ports: [8000], stop_grace_period: 1s}
"""
DOCKERFILE = """
FROM scratch
ARG WHO
COPY root /
COPY index.html /www/
ENV WHO=$WHO
VOLUME /data
CMD ["/bin/busybox", "httpd", "-f", "-p", "8000", "-h", "/www"]
"""


def answer(output):
    return fetch_directly(re.findall(r"web: (http://[\d.:]+)", output)[0])


@pytest.mark.release
def test_a_python_package_runs_with_the_dependencies_that_uv_has_installed(
    podling: Shell, tmp_path, monkeypatch
):
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("UV_OFFLINE", "1")
    files = {"Procfile": "web: shop", "requirements.txt": "--no-index\n-f wheels\n-e .\ngreeting"}
    folder = write(tmp_path / "shop", package("shop") | files | {"src/shop.py": SHOP})
    wheel(folder / "wheels", "greeting", files={"greeting.py": "TEXT = b'installed'"})
    podling("up", *SMALL)
    assert answer(podling("deploy", str(folder))) == "installed"


@pytest.mark.ci_root
@abilities.needs(abilities.CONTAINERS)
@pytest.mark.skipif(
    not (shutil.which("buildah") and shutil.which("busybox")), reason="needs buildah and busybox"
)
def test_an_image_built_with_buildah_can_be_deployed_and_rolled_back_like_packed_code(
    podling: Shell, tmp_path, monkeypatch
):
    storage = f'[storage]\ndriver = "vfs"\ngraphroot = "{tmp_path}/a"\nrunroot = "{tmp_path}/b"\n'
    monkeypatch.setenv("CONTAINERS_STORAGE_CONF", str(write(tmp_path, {"conf": storage}) / "conf"))
    monkeypatch.setenv("PODLING_BUILDER", "buildah")
    files = {"compose.yaml": COMPOSE, "Dockerfile": DOCKERFILE, "index.html": "one"}
    folder, busybox = write(tmp_path / "shop", files), shutil.which("busybox")
    libraries = re.findall(r"/\S+", subprocess.getoutput(f"ldd {busybox}"))
    for source, target in {busybox: "/bin/busybox", **{it: it for it in libraries}}.items():
        Path(f"{folder}/root{target}").parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, f"{folder}/root{target}")

    def run(script):
        return podling("project", "run", "shop", "--", "/bin/busybox", "sh", "-c", script)

    podling("up", *SMALL)
    assert answer(podling("deploy", str(folder), "--build")) == "one"
    assert "buildah False" in run("echo kept >/data/file; test -d /etc/apt || echo $WHO False")
    podling("deploy", str(folder))
    [image] = re.findall(r"built\.podling\S+", podling("image", "list"))
    assert "the project shop runs this code" in podling("image", "remove", image, fails=True)

    output = podling("deploy", str(write(folder, {"index.html": "two"})))
    assert answer(output) == "two"
    podling("project", "rollback", "shop")
    assert "kept\none" in run("/bin/busybox cat /data/file /www/index.html")
