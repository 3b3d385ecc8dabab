"""Which files and environments a deploy packs."""

import sys
import venv

import pytest

from podling.cluster.layout import Layout
from podling.deploy.live import Live
from podling.deploy.reading.folder import Choices, Folder
from podling.deploy.runner import Request, Runner
from podling.deploy.targets.stopped import StoppedTarget
from podling.node.images.image_store import ImageStore
from tests.podling.deploy.packing.made_projects import write

COMPOSE = """
services:
  web: {build: ., command: [python3, app.py], env_file: prod.env, secrets: [key]}
secrets:
  key: {file: keys/key.txt}
"""


def render(layout, folder, said):
    target = StoppedTarget(layout, "shop", said.append)
    return Runner(target, 60, said.append).render(Request(folder), Live("shop", {}))


def test_env_files_and_compose_secret_files_are_not_packed(tmp_path, monkeypatch):
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)
    files = {"compose.yaml": COMPOSE, "app.py": "", "prod.env": "A=1", "keys/key.txt": "k"}
    files["staging.env"] = "B=2"
    folder = Folder(write(tmp_path / "shop", files), {}, Choices(env_file="staging.env"))
    layout, said = Layout(tmp_path / "cluster"), []
    render(layout, folder, said)
    (image,) = ImageStore(layout.image_store).images()
    packed = {each.name for each in image.layers[0].rglob("*") if each.is_file()}
    assert packed == {"compose.yaml", "app.py", f"app.{sys.implementation.cache_tag}.pyc"}
    assert "note: left out what may hold secrets: prod.env, staging.env, keys/key.txt" in said


@pytest.mark.parametrize(
    ("files", "is_packed"),
    [
        ({"Procfile": "web: node app.js", "node_modules/gyp/gyp.py": ""}, False),
        ({"Procfile": "web: ./start", "shop/wsgi.py": ""}, True),
        ({"Procfile": "web: ./start", "requirements.txt": ""}, True),
        ({"Procfile": "web: cd site && gunicorn installed.wsgi"}, True),
    ],
)
def test_the_active_venv_is_packed_only_for_a_project_that_uses_python(
    tmp_path, monkeypatch, files, is_packed
):
    venv.create(tmp_path / "active", symlinks=True)
    write(tmp_path / "active", {"bin/gunicorn": ""})
    monkeypatch.setenv("VIRTUAL_ENV", str(tmp_path / "active"))
    folder = Folder(write(tmp_path / "shop", files), {})
    layout, said = Layout(tmp_path / "cluster"), []
    render(layout, folder, said)
    (image,) = ImageStore(layout.image_store).images()
    assert any((each / "app/.venv").is_dir() for each in image.layers) == is_packed
    assert any("shows no sign of Python" in each for each in said) != is_packed
