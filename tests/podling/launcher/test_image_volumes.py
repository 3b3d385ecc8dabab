"""Which volumes an image has, by the store, a mapping, a registry or a stand-in."""

import asyncio
import json
from base64 import b64encode
from functools import partial

import pytest

from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.launcher import image_loading, image_volumes
from podling.node.images import descriptors
from podling.node.runtime.official_images import data_directories
from podling.node.runtime.official_images.catalogue import IMAGES
from tests.node.images import made_images
from tests.node.images.conftest import registry, without_proxies  # noqa: F401
from tests.podling.deploy.packing.made_projects import write


def made(*volumes):
    return made_images.image(
        [made_images.layer({"a": b""})], Volumes={path: {} for path in volumes}
    )


def declared(layout, image):
    return image_volumes.declared(image_volumes.known(layout, image), image)


async def test_a_registry_is_asked_with_the_login_and_for_no_layer(
    registry,  # noqa: F811
    tmp_path,
    monkeypatch,
):
    image, registry.user = made("/b/", "/a"), "me:secret"
    name = registry.push("shop:1", image)
    registry.manifests["shop:1"] = made_images.index({descriptors.own_platform()[6:]: image})
    logins = {"auths": {registry.address: {"auth": b64encode(b"me:secret").decode()}}}
    monkeypatch.setenv("DOCKER_CONFIG", str(write(tmp_path, {"config.json": json.dumps(logins)})))
    layout = Layout(tmp_path / "cluster")
    ask = partial(asyncio.get_running_loop().run_in_executor, None, declared, layout)
    assert await ask(f"{name}0") is None
    assert await ask(name) == ["/a", "/b"]
    assert registry.count("GET", "/blobs/") == 1


async def test_an_unchanged_image_costs_no_further_pull(registry, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    image = made("/a")
    name = registry.push("shop:1", image)
    registry.manifests["shop:1"] = made_images.index({descriptors.own_platform()[6:]: image})
    layout = Layout(tmp_path / "cluster")
    ask = partial(asyncio.get_running_loop().run_in_executor, None, declared, layout, name)
    assert await ask() == await ask() == ["/a"]
    assert registry.count("GET", "/manifests/") == 2  # They are the index and its manifest.
    registry.push("shop:1", made("/b"))
    assert await ask() == ["/b"]


def test_a_stored_image_goes_before_a_mapping_and_is_united_with_its_stand_in(tmp_path):
    layout = Layout(tmp_path / "cluster")
    layout.image_store.mkdir(parents=True)
    images = {"redis:7": made("/logs"), "postgres:18": made("/var/lib/postgresql"), "a": made("/a")}
    made_images.write_layout(tmp_path / "oci", images)
    image_loading.from_path(layout, tmp_path / "oci")
    for name in "ab":
        ImageTable(layout).add(name, ["true"])
    names = [*images, "b", "packed.podling.internal/a@sha256:0"]
    found = [declared(layout, name) for name in names]
    assert found == [["/data", "/logs"], ["/var/lib/postgresql"], ["/a"], [], []]


@pytest.mark.parametrize(("tag", "end"), [(":17.2-alpine", "/data"), (":18", ""), ("", "")])
def test_the_volume_of_postgres_depends_on_the_tag(tag, end):
    found = data_directories.volume_of_tag(IMAGES["postgres"], f"postgres{tag}")
    assert found == f"/var/lib/postgresql{end}"


async def test_a_registry_that_does_not_answer_is_asked_once(registry, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setattr(image_volumes, "SECONDS", 0.5)
    monkeypatch.setattr(image_volumes, "_unreachable", set())
    is_over = asyncio.Event()

    async def hang(_):
        await is_over.wait()

    registry.intercept = hang
    ask = partial(asyncio.get_running_loop().run_in_executor, None, declared)
    for name in ("a:1", "b:1"):
        assert await ask(Layout(tmp_path), registry.push(name, made("/a"))) is None
    is_over.set()
    assert registry.count("GET", "/b/") == 0
