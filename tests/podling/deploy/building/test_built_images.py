"""How a deploy calls Docker, Podman and buildah, which a script fakes here, and what it stores."""

import gzip
import hashlib
import io
import json
import shutil
import tarfile

import pytest

from podling.deploy.model import ProjectError
from podling.node.images import descriptors, packed_names
from tests.podling.deploy.packing.made_projects import write
from tests.podling.deploy.stagings import Staged

SCRIPT = """#!/bin/sh
echo "${0##*/} $*" >>"${0%/*}/calls"
[ "$FAILING" != "${0##*/} $1" ] || { echo "no luck" >&2; exit 1; }
for word; do
    case $word in
    --output=* | docker-archive:*) cp "${0%/*}/image.tar" "${word#*[=:]}" ;;
    --file=*) cp "${word#*=}" "${0%/*}/read" ;;
    esac
done
"""
COMPOSE = """
services:
  web: {build: &web {dockerfile_inline: FROM scratch AS a, target: a, args: {A: b c}, pull: true}}
  worker: {build: *web}
"""


def archive(files):
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as made:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            made.addfile(entry, io.BytesIO(data))
    return content.getvalue()


def saved(compress=bytes, **settings):
    layer = archive({"app/server": b"compiled"})
    config = {
        "architecture": descriptors.own_platform().partition("/")[2],
        "config": settings,
        "rootfs": {"diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    listed = json.dumps([{"Config": "config", "Layers": ["layer"]}]).encode()
    files = {"config": json.dumps(config).encode(), "layer": compress(layer)}
    return archive({"manifest.json": listed, **files})


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """A folder with fake builders, which is the only one on PATH, so that no real builder runs."""
    folder = tmp_path / "programs"
    folder.mkdir()
    for name in ("docker", "podman", "buildah"):
        (folder / name).write_text(SCRIPT)
        (folder / name).chmod(0o755)
    (folder / "cp").symlink_to(shutil.which("cp"))
    (folder / "image.tar").write_bytes(saved())
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.delenv("PODLING_BUILDER", raising=False)
    return folder


@pytest.fixture
def shop(tmp_path):
    return write(tmp_path / "shop", {"compose.yaml": COMPOSE})


@pytest.mark.parametrize(
    ("variables", "start"),
    [
        ({}, "docker build --load"),
        ({"FAILING": "docker buildx"}, "docker build"),
        ({"FAILING": "docker info"}, "podman build --layers --format=docker"),
        ({"PODLING_BUILDER": "buildah"}, "buildah build --layers --format=docker"),
    ],
)
def test_the_first_working_builder_builds_a_shared_image_only_once(
    programs, shop, monkeypatch, variables, start
):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    staged = Staged(shop, build=True)
    [call] = [each for each in (programs / "calls").read_text().splitlines() if " build " in each]
    assert call.startswith(f"{start} --platform={descriptors.own_platform()} ")
    assert call.endswith(f" --build-arg=A=b c --target=a --pull {shop}")
    assert (programs / "read").read_text() == "FROM scratch AS a"
    assert packed_names.is_built(staged.name)
    assert staged.files("server")[0].read_text() == "compiled"


def test_a_built_image_has_the_same_name_whether_or_not_the_builder_compresses_layers(
    programs, shop
):
    first = Staged(shop, build=True).name
    (programs / "image.tar").write_bytes(saved(gzip.compress))
    assert Staged(shop, build=True).name == first


def test_a_built_image_is_refused_if_it_has_the_wrong_platform_or_a_volume_without_a_claim(
    programs, shop
):
    with pytest.raises(ProjectError, match=r"its image is for linux/\w+, not for linux/s390x"):
        Staged(shop, {"name": "linux/s390x"}, build=True)
    (programs / "image.tar").write_bytes(saved(Volumes={"/data/": {}}))
    with pytest.raises(ProjectError, match="web: its image keeps data in /data, which would be"):
        Staged(shop, build=True)


def test_a_failed_build_shows_the_output_of_the_builder(programs, shop, monkeypatch):
    said = []
    monkeypatch.setenv("FAILING", "docker build")
    with pytest.raises(ProjectError, match="web, worker: `docker build` has failed"):
        Staged(shop, said=said, build=True)
    assert said[-1] == "  | no luck"
    monkeypatch.setenv("FAILING", "docker info")
    for name in ("podman", "buildah"):
        (programs / name).unlink()
    with pytest.raises(ProjectError, match=r"docker does not work \(no luck\).*--no-build"):
        Staged(shop, build=True)
