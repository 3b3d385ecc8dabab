"""Pulls from registries that meter, redirect, throttle and break off, as real ones do."""

import asyncio
import hashlib
import itertools
import json
import random
import ssl
from pathlib import Path

import pytest
from aiohttp import web

from podling.node.images import descriptors, logins, references
from podling.node.images.descriptors import digest_of
from podling.node.images.image_store import ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.pulling import Puller
from podling.node.images.registry import ImageNotFound, RegistryError, RegistryUnreachable
from podling.node.images.registry_settings import RegistrySettings
from tests.node.images.made_images import image, index, layer
from tests.node.images.registry import serving
from tests.node.kubelet import certificates

SHOP = image([layer({"shop": random.Random(1).randbytes(300_000)})])
LAYER = list(SHOP.blobs)[1]


def push(registry):
    return references.parse(registry.push("shop:1", SHOP))


def push_index(registry, content: bytes) -> str:
    registry.manifests["shop:1"] = registry.manifests[f"shop@{digest_of(content)}"] = content
    return digest_of(content)


def failing(status: int, part: str = "", times: int = 1000, **response):
    left = iter(range(times))

    async def intercept(request):
        if part in request.path and next(left, None) is not None:
            return web.Response(status=status, **response)
        return None

    return intercept


async def test_an_unchanged_image_costs_no_metered_request(registry, store, puller) -> None:
    name = push(registry)
    push_index(registry, index({"amd64": SHOP, "arm64": SHOP}))
    await puller.pull(name)
    store.remove(await puller.pull(references.parse(registry.push("x:1", image([layer({})])))))
    registry.seen.clear()
    await puller.pull(name)
    assert [each.method for each in registry.seen] == ["HEAD"]


async def test_a_stored_manifest_is_not_used_without_access(registry, puller) -> None:
    registry.user = "ann:secret"
    await puller.pull(push(registry), Credentials("ann", "secret"))
    with pytest.raises(ImageNotFound, match="denied"):
        await puller.pull(push(registry).at(SHOP.digest))


async def test_a_registry_without_head_is_asked_by_get(registry, puller) -> None:
    async def no_head(request):
        return web.Response(status=405) if request.method == "HEAD" else None

    registry.intercept = no_head
    assert (await puller.pull(push(registry))).manifest.digest == SHOP.digest


async def test_an_image_is_known_by_the_digest_of_its_outermost_index(
    registry, store, puller
) -> None:
    name, inner = push(registry), index({"amd64": SHOP, "arm64": SHOP})
    entry = {"mediaType": descriptors.INDEX, "digest": push_index(registry, inner), "size": 1}
    outer = json.dumps({"mediaType": descriptors.INDEX, "manifests": [entry]}).encode()
    pinned = f"{name.name}@{push_index(registry, outer)}"
    await puller.pull(name)
    found = ImageStore(store.folder).find(pinned)
    assert found.repo_digest(str(name)) == found.digests[0] == pinned
    assert store.find(f"{name.name}@{SHOP.digest}") == found


async def test_a_signed_redirect_is_requested_as_given_and_without_the_token(
    registry, puller
) -> None:
    registry.user, query = "ann:secret", "type=application%2Foctet-stream&sig=a%3D~"
    async with serving() as cdn:
        cdn.push("shop:1", SHOP)

        async def redirect(request):
            if "/blobs/" in request.path:
                location = f"http://{cdn.address}{request.path}?{query}"
                return web.Response(status=307, headers={"Location": location})
            return None

        registry.intercept = redirect
        await puller.pull(push(registry), Credentials("ann", "secret"))
    assert {each.raw_path.partition("?")[2] for each in cdn.seen} == {query}
    assert not any("Authorization" in each.headers for each in cdn.seen)


async def test_the_host_of_a_redirect_gets_a_token_of_its_own_and_no_password(
    registry, puller
) -> None:
    async with serving() as other:
        other.push("shop:1", SHOP)

        async def redirect(request):
            location = f"http://{other.address}{request.path}"
            return web.Response(status=307, headers={"Location": location})

        async def challenge(request):
            if request.path == "/token":
                return web.json_response({"token": "anonymous"})
            if request.headers.get("Authorization") == "Bearer anonymous":
                return None
            realm = f'Negotiate, Bearer realm="http://{other.address}/token", service=other'
            headers = [("WWW-Authenticate", "Negotiate"), ("WWW-Authenticate", realm)]
            return web.Response(status=401, headers=headers)

        registry.intercept, other.intercept = redirect, challenge
        await puller.pull(push(registry), Credentials("ann", "secret"))
    assert {each.headers.get("Authorization") for each in other.seen} == {None, "Bearer anonymous"}


@pytest.mark.parametrize(
    "named", ["", "repository:base:pull", "repository:base:pull repository:shop:pull"]
)
async def test_a_token_covers_the_repository_and_every_scope_of_the_challenge(
    registry, puller, named
) -> None:
    needed = sorted({"repository:shop:pull", *named.split()})

    async def challenge(request):
        if request.path == "/token":
            is_enough = sorted(request.query.getall("scope")) == needed
            return web.json_response({"token": "enough" if is_enough else "too-little"})
        if request.headers.get("Authorization") == "Bearer enough":
            return None
        realm = f'Bearer realm="http://{registry.address}/token",scope="{named}"'
        return web.Response(status=401, headers={"WWW-Authenticate": realm})

    registry.intercept = challenge
    assert (await puller.pull(push(registry))).manifest.digest == SHOP.digest


async def test_a_token_that_expires_during_a_pull_is_renewed(registry, puller) -> None:
    issued, valid = itertools.count(), set()

    async def expiring(request):
        if request.path == "/token":
            token = f"number-{next(issued)}"
            valid.add(f"Bearer {token}")
            return web.json_response({"token": token})
        if "/blobs/" in request.path:
            valid.discard("Bearer number-0")
        if request.headers.get("Authorization") in valid:
            return None
        realm = f'Bearer realm="http://{registry.address}/token"'
        return web.Response(status=401, headers={"WWW-Authenticate": realm})

    registry.intercept = expiring
    assert (await puller.pull(push(registry))).manifest.digest == SHOP.digest
    assert next(issued) > 1


async def test_a_registry_that_asks_for_a_password_gets_it(registry, puller) -> None:
    async def basic(request):
        if request.headers.get("Authorization") == "Basic YW5uOnNlY3JldA==":
            return None
        return web.Response(status=401, headers={"WWW-Authenticate": 'Basic realm="shop"'})

    registry.intercept, name = basic, push(registry)
    with pytest.raises(RegistryError):
        await puller.pull(name)
    assert (await puller.pull(name, Credentials("ann", "secret"))).manifest.digest == SHOP.digest


@pytest.mark.parametrize("refusal", [404, 405])
async def test_a_token_server_without_get_is_sent_the_password_by_post(
    registry, puller, refusal
) -> None:
    login = {"grant_type": "password", "username": "ann", "password": "secret", "service": "test"}

    async def only_post(request):
        if request.path != "/token":
            return None
        form = dict(await request.post())
        if login.items() <= form.items():
            return web.json_response({"access_token": f"may {form['scope']}"})
        return web.Response(status=refusal)

    registry.user = "ann:secret"
    registry.intercept = only_post
    pulled = await puller.pull(push(registry), Credentials("ann", "secret"))
    assert pulled.manifest.digest == SHOP.digest


async def test_an_identity_token_is_exchanged_for_a_bearer_token(registry, puller) -> None:
    async def exchange(request):
        form = await request.post()
        if (form.get("grant_type"), form.get("refresh_token")) == ("refresh_token", "refresh"):
            return web.json_response({"access_token": f"may {form['scope']}"})
        return None

    registry.user, registry.intercept, name = "ann:secret", exchange, push(registry)
    [login] = logins.credentials({registry.address: {"identitytoken": "refresh"}}, name)
    assert (await puller.pull(name, login)).names == (str(name),)


def test_a_login_needs_no_padding() -> None:
    found = logins.credentials({"r.io": {"auth": "YW5uOnNlY3JldA"}}, references.parse("r.io/a"))
    assert found == [Credentials("ann", "secret")]


@pytest.mark.parametrize(("status", "times"), [(429, 2), (408, 2), (503, 1)])
@pytest.mark.parametrize("part", ["manifests", LAYER])
async def test_a_passing_failure_is_retried(registry, puller, status, times, part) -> None:
    registry.intercept = failing(status, part, times)
    await puller.pull(push(registry))
    assert registry.count("GET", "manifests") == 1


async def test_the_message_of_the_registry_is_shown(registry, puller) -> None:
    body = json.dumps({"errors": [{"code": "TOOMANYREQUESTS", "message": "pull rate limit"}]})
    registry.intercept = failing(429, text=body, headers={"Retry-After": "21600"})
    with pytest.raises(RegistryError, match=r"429 Too Many Requests .*pull rate limit"):
        await puller.pull(push(registry))
    assert len(registry.seen) == 2


async def send_part(request, size: int):
    response = web.StreamResponse()
    response.content_length = len(SHOP.blobs[LAYER])
    await response.prepare(request)
    await response.write(SHOP.blobs[LAYER][:size])
    request.transport.close()
    return response


@pytest.mark.parametrize("ranges", [True, False])
async def test_a_download_that_breaks_off_is_resumed(registry, puller, ranges) -> None:
    async def cut_once(request):
        if LAYER in request.path and registry.count("GET", LAYER) == 1:
            return await send_part(request, 200_000)
        ignores = LAYER in request.path and not ranges
        return web.Response(body=SHOP.blobs[LAYER]) if ignores else None

    registry.intercept = cut_once
    await puller.pull(push(registry))
    assert registry.count("GET", LAYER) == 2


@pytest.mark.parametrize("intact", [True, False])
async def test_the_next_pull_goes_on_where_one_failed(registry, store, puller, intact) -> None:
    (store.folder / "ingest").mkdir(parents=True)
    start = SHOP.blobs[LAYER][:1000] if intact else bytes(1000)
    (store.folder / "ingest" / store.blob(LAYER).name).write_bytes(start)
    await puller.pull(push(registry))
    asked = [each.headers.get("Range") for each in registry.seen if LAYER in each.path]
    assert asked == (["bytes=1000-"] if intact else ["bytes=1000-", None])


@pytest.mark.release
async def test_nodes_that_share_a_store_download_a_layer_once(registry, store, executor) -> None:
    pullers = [Puller(ImageStore(store.folder), executor) for _ in range(2)]
    await asyncio.gather(*(each.pull(push(registry)) for each in pullers * 3))
    assert registry.count("GET", LAYER) == 1


@pytest.mark.release
@pytest.mark.parametrize("status", [401, 403, 404])
async def test_an_image_that_was_found_never_counts_as_absent(store, executor, status) -> None:
    async with serving() as registry:
        name, registry.intercept = push(registry), failing(status, "/blobs/")
        with pytest.raises(RegistryError, match=f"failed to download .*{status}") as first:
            await Puller(store, executor).pull(name)
        registry.intercept = failing(404)
        with pytest.raises(RegistryError, match="not found") as withdrawn:
            await Puller(store, executor).pull(name)
    with pytest.raises(RegistryError, match="failed to do request") as offline:
        await Puller(store, executor).pull(name)
    for caught in (first, withdrawn, offline):
        assert not isinstance(caught.value, ImageNotFound | RegistryUnreachable)


async def test_the_error_of_a_mirror_that_has_the_manifest_is_the_one_shown(
    registry, store, executor
) -> None:
    async with serving() as mirror:
        mirror.push("shop:1", SHOP)
        mirror.intercept = failing(403, "/blobs/")
        puller = Puller(store, executor, RegistrySettings.parse(f"*={mirror.address}", ""))
        with pytest.raises(RegistryError, match="403 Forbidden"):
            await puller.pull(references.parse(f"{registry.address}/shop:1"))


async def test_netrc_is_ignored_and_loopback_is_not_proxied(
    registry, puller, tmp_path: Path, monkeypatch
) -> None:
    (tmp_path / "netrc").write_text("default login pip password other\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    registry.user = "ann:secret"
    async with serving() as proxy:
        monkeypatch.setenv("HTTP_PROXY", proxy.address)
        await puller.pull(push(registry), Credentials("ann", "secret"))
    assert proxy.seen == []


async def test_a_proxy_without_a_scheme_is_used_with_its_login(
    registry, store, executor, monkeypatch
) -> None:
    push(registry)
    monkeypatch.setenv("HTTP_PROXY", f"ann:secret@{registry.address}")
    puller = Puller(store, executor, RegistrySettings.parse("*=http://mirror.invalid", ""))
    await puller.pull(references.parse(f"{registry.address}/shop:1"))
    assert {each.host for each in registry.seen} == {"mirror.invalid"}
    assert all("Proxy-Authorization" in each.headers for each in registry.seen)


@pytest.mark.release
async def test_a_registry_on_loopback_may_speak_tls(puller, tmp_path: Path) -> None:
    pair, tls = certificates.make(tmp_path).server, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.certificate, pair.key)
    async with serving(tls) as registry:
        assert (await puller.pull(push(registry))).manifest.digest == SHOP.digest


@pytest.mark.parametrize(
    ("machine", "offered", "best"),
    [
        ("x86_64", ["amd64/v4", "amd64"], 1),
        ("x86_64", ["", "amd64"], 1),
        ("x86_64", ["s390x", ""], 1),
        ("aarch64", ["arm/v7", "arm64/v8"], 1),
        ("armv7l", ["arm/v5", "arm/v8", "arm/v7", "arm/v6"], 2),
        ("armv6l", ["arm/v7", "arm/v6"], 1),
        ("riscv64", ["", "riscv64"], 1),
    ],
)
def test_the_platform_that_fits_best_is_taken(machine, offered, best) -> None:
    entries = []
    for number, text in enumerate(offered):
        architecture, _, variant = text.partition("/")
        platform = {"os": "linux", "architecture": architecture, "variant": variant} if text else {}
        entries.append({"mediaType": "", "digest": "", "size": number, "platform": platform})
    assert descriptors.for_this_machine({"manifests": entries}, machine).size == best


@pytest.mark.parametrize("algorithm", ["sha256", "sha512"])
async def test_a_pinned_image_is_pulled_only_if_it_has_its_digest(
    registry, store, puller, algorithm
) -> None:
    name = push(registry)
    right, wrong = (
        f"{algorithm}:{hashlib.new(algorithm, each).hexdigest()}" for each in (SHOP.manifest, b"")
    )
    registry.manifests |= dict.fromkeys((f"shop@{right}", f"shop@{wrong}"), SHOP.manifest)
    with pytest.raises(RegistryError, match=f"does not have the digest {wrong}"):
        await puller.pull(name.at(wrong))
    assert store.images() == []
    await puller.pull(name.at(right))
    assert store.find(str(name.at(right))).manifest.digest == SHOP.digest
