import asyncio
import glob
import ssl
from concurrent.futures import Executor
from pathlib import Path

import pytest
from aiohttp import web

from podling.node.images import references
from podling.node.images.descriptors import InvalidImage
from podling.node.images.image_store import ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.pulling import Puller
from podling.node.images.registry import ImageNotFound, RegistryError, RegistryUnreachable
from podling.node.images.registry_settings import RegistrySettings
from tests.node.images.made_images import image, index, layer
from tests.node.images.registry import TestRegistry, serving
from tests.node.kubelet import certificates

BASE = layer({"etc/os-release": b"ID=test"})
SHOP = image([BASE, layer({"shop": b"#!/bin/sh"})], Entrypoint=["/shop"], Env=["A=b=c", "D="])


async def test_an_image_is_pulled_and_found_by_each_of_its_names(
    registry: TestRegistry, store: ImageStore, puller: Puller
) -> None:
    name = registry.push("team/shop:1", SHOP)
    pulled = await puller.pull(references.parse(name))
    assert pulled.config.entrypoint == ("/shop",)
    assert pulled.config.environment == {"A": "b=c", "D": ""}
    assert [(folder / "shop").exists() for folder in pulled.layers] == [True, False]
    by_digest = f"{registry.address}/team/shop@{SHOP.digest}"
    for text in (name, by_digest, pulled.id, pulled.id.removeprefix("sha256:")):
        assert store.find(text) == pulled
    assert store.find(f"{registry.address}/team/shop") is None  # that is :latest


async def test_what_is_there_is_not_fetched_again(registry: TestRegistry, puller: Puller) -> None:
    await puller.pull(references.parse(registry.push("shop:1", SHOP)))
    registry.requests.clear()
    cart = image([BASE, layer({"cart": b""})])
    await puller.pull(references.parse(registry.push("cart:1", cart)))
    assert len([path for path in registry.requests if "/blobs/" in path]) == 2


async def test_an_index_gives_the_image_for_this_machine(
    registry: TestRegistry, puller: Puller
) -> None:
    other = image([BASE], architecture="s390x")
    for made in (SHOP, other):
        registry.push("shop:1", made)
    registry.manifests["shop:1"] = index({"s390x": other, "amd64": SHOP, "arm64": SHOP})
    pulled = await puller.pull(references.parse(f"{registry.address}/shop:1"))
    assert pulled.manifest.digest == SHOP.digest
    registry.manifests["shop:1"] = index({"s390x": other})
    with pytest.raises(InvalidImage, match=r"no match for platform .* it has linux/s390x"):
        await puller.pull(references.parse(f"{registry.address}/shop:1"))


async def test_a_private_image_needs_its_password(registry: TestRegistry, puller: Puller) -> None:
    registry.user = "ann:secret"
    name = references.parse(registry.push("shop:1", SHOP))
    for credentials in (Credentials(), Credentials("ann", "guess")):
        with pytest.raises(ImageNotFound, match="pull access denied"):
            await puller.pull(name, credentials)
    assert (await puller.pull(name, Credentials("ann", "secret"))).names == (str(name),)


async def test_what_cannot_be_had_changes_nothing(
    registry: TestRegistry, store: ImageStore, puller: Puller, tmp_path: Path
) -> None:
    with pytest.raises(ImageNotFound, match=r"failed to resolve reference .*: not found"):
        await puller.pull(references.parse(f"{registry.address}/gone"))
    name = references.parse(registry.push("shop:1", SHOP))
    for digest in SHOP.blobs:
        registry.blobs[digest] = bytes(len(registry.blobs[digest]))
    with pytest.raises(InvalidImage, match="has the digest"):
        await puller.pull(name)
    with pytest.raises(RegistryError, match="failed to do request"):
        await puller.pull(references.parse("127.0.0.1:1/shop"))
    assert store.images() == []
    assert not glob.glob(f"{tmp_path}/**/.new-*", recursive=True, include_hidden=True)


async def test_a_moved_name_leaves_the_old_image_until_it_is_removed(
    registry: TestRegistry, store: ImageStore, puller: Puller, tmp_path: Path
) -> None:
    name = references.parse(registry.push("shop:1", SHOP))
    first = await puller.pull(name)
    record = tmp_path / "container"
    record.touch()
    store.hold(first, record)
    registry.push("shop:1", image([BASE]))
    second = await puller.pull(name)
    assert [found.id for found in store.images()] == [second.id]
    store.remove(second)
    assert all(folder.exists() for folder in first.layers), "a container still runs on them"
    record.unlink()
    third = await puller.pull(references.parse(registry.push("other:1", image([layer({})]))))
    store.untag(third, third.names[0])
    assert not any(folder.exists() for folder in first.layers)
    assert not list((tmp_path / "images/blobs/sha256").iterdir())


@pytest.mark.release
async def test_pulls_of_one_image_at_once_agree(
    registry: TestRegistry, store: ImageStore, puller: Puller
) -> None:
    names = [references.parse(registry.push(f"shop:{number}", SHOP)) for number in range(5)]
    await asyncio.gather(*map(puller.pull, names))
    (found,) = store.images()
    assert sorted(found.names) == sorted(map(str, names))


async def test_a_registry_that_has_answered_is_not_out_of_reach(
    registry: TestRegistry, puller: Puller
) -> None:
    registry.cuts_off = True
    with pytest.raises(RegistryError, match="failed to do request") as caught:
        await puller.pull(references.parse(registry.push("shop:1", SHOP)))
    assert not isinstance(caught.value, RegistryUnreachable)


async def test_a_registry_is_out_of_reach_behind_a_proxy_that_refuses_or_is_down(
    registry: TestRegistry, puller: Puller, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("no_proxy", "localhost")
    for proxy in (registry.address, "127.0.0.1:1"):
        monkeypatch.setenv("https_proxy", f"http://{proxy}")
        with pytest.raises(RegistryUnreachable):
            await puller.pull(references.parse("nginx:1"))


async def test_a_mirror_is_asked_first_and_gets_no_password(
    registry: TestRegistry, store: ImageStore, executor: Executor
) -> None:
    registry.user = "ann:secret"
    name, login = references.parse(registry.push("shop:1", SHOP)), Credentials("ann", "secret")
    async with serving() as mirror:
        mirror.push("shop:1", image([BASE]))
        puller = Puller(store, executor, RegistrySettings.parse(f"*={mirror.address}", ""))
        assert (await puller.pull(name, login)).manifest.digest != SHOP.digest
        with pytest.raises(ImageNotFound):  # Not out of reach: the mirror has answered.
            await puller.pull(references.parse("127.0.0.1:1/gone"))
        mirror.user = registry.user
        assert (await puller.pull(name, login)).manifest.digest == SHOP.digest


@pytest.mark.release
@pytest.mark.parametrize("encrypted", [False, True])
async def test_plain_http_or_an_unknown_authority_takes_an_insecure_registry(
    store: ImageStore, executor: Executor, tmp_path: Path, encrypted: bool
) -> None:
    pair, tls = certificates.make(tmp_path).server, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.certificate, pair.key)
    async with serving(tls if encrypted else None) as registry:
        # It leads to this machine, but is no loopback address.
        registry.address = registry.address.replace("127.0.0.1", "0.0.0.0")
        name = references.parse(registry.push("shop:1", SHOP))
        with pytest.raises(RegistryError, match="SSL") as caught:
            await Puller(store, executor).pull(name)
        assert not isinstance(caught.value, RegistryUnreachable)
        await Puller(store, executor, RegistrySettings.parse("", registry.address)).pull(name)


@pytest.mark.parametrize("first", [True, False])
async def test_what_the_user_pulled_is_open_to_all_pods(
    puller: Puller, registry: TestRegistry, first: bool
) -> None:
    registry.user, login = "ann:secret", Credentials("ann", "secret")
    name = references.parse(registry.push("shop:1", image([layer({"a": b"1"})])))
    pulled = await puller.pull(name, login, for_pod=first)
    assert bool(pulled.logins(str(name))) == first
    assert not (await puller.pull(name, login, for_pod=not first)).logins(str(name))
    registry.push("shop:1", image([layer({"a": b"2"})]))
    newer = await puller.pull(name, login, for_pod=True)
    assert newer.logins(str(name)) == (login.fingerprint(name),)


async def test_naming_the_digest_of_a_private_image_does_not_get_it(
    puller: Puller, registry: TestRegistry
) -> None:
    made = image([layer({"a": b"1"})])
    registry.user = "ann:secret"
    name = references.parse(registry.push("shop:1", made))
    await puller.pull(name, Credentials("ann", "secret"), for_pod=True)

    async def claim(request: web.Request) -> web.Response | None:
        headers = {"Docker-Content-Digest": made.digest}
        return web.Response(headers=headers) if request.method == "HEAD" else None

    async with serving() as other:
        other.intercept = claim
        with pytest.raises(RegistryError, match="404"):
            await puller.pull(references.parse(f"{other.address}/mine:1"), for_pod=True)
