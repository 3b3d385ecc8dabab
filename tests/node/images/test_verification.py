"""Pulls under an image policy."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from podling.node.images import references
from podling.node.images.descriptors import digest_of
from podling.node.images.image_policy import ImageRefused
from podling.node.images.image_store import ImageStore
from podling.node.images.pulling import Puller
from podling.node.images.verification import Unverified
from tests.node.images.made_images import image, index, layer
from tests.node.images.registry import TestRegistry, serving
from tests.node.images.signing import COSIGN, Key, accept_pushes, cosign, settings

KEY, OTHER = Key(), Key()
SHOP, FORGED = (image([layer({"file": text})]) for text in (b"shop", b"forged"))
SIGNED = settings({"images": "*", "keys": [OTHER.pem, KEY.pem]})
OFFLINE = "-y", "--use-signing-config=false", "--tlog-upload=false"


@pytest.fixture
def strict(store: ImageStore, executor: ThreadPoolExecutor) -> Puller:
    return Puller(store, executor, SIGNED)


async def test_a_tag_that_moves_to_an_unsigned_image_keeps_the_verified_one(
    strict: Puller, store: ImageStore, registry: TestRegistry
) -> None:
    name = registry.push("shop:1", SHOP)
    signature = KEY.sign(registry, "shop", SHOP.digest)
    await strict.pull(references.parse(name))
    registry.push("shop:1", FORGED)
    copied = signature.replace(SHOP.digest[7:], FORGED.digest[7:])
    registry.manifests[copied] = registry.manifests[signature]
    with pytest.raises(Unverified, match=f"refuses .*@{FORGED.digest}: it has no cosign signature"):
        await strict.pull(references.parse(name))
    assert not any(registry.count("GET", digest) for digest in FORGED.blobs)
    found = store.find(name, SIGNED.policy)
    assert found is not None
    assert found.manifest.digest == SHOP.digest


async def test_the_signature_of_a_stranger_does_not_count(
    strict: Puller, registry: TestRegistry
) -> None:
    name = registry.push("shop:1", SHOP)
    Key().sign(registry, "shop", SHOP.digest)
    with pytest.raises(Unverified, match="not signed by any of the policy's keys"):
        await strict.pull(references.parse(name))


@pytest.mark.parametrize(
    "junk", [[1], [{"digest": "../../x", "annotations": 1}], [{"digest": SHOP.digest}], "text"]
)
async def test_malformed_signatures_are_none(
    strict: Puller, registry: TestRegistry, junk: object
) -> None:
    name, tag = registry.push("shop:1", SHOP), SHOP.digest.replace(":", "-")
    content = json.dumps({"mediaType": "a/b", "layers": junk, "manifests": junk}).encode()
    registry.manifests |= {f"shop:{tag}": content, f"shop:{tag}.sig": content}
    with pytest.raises(Unverified, match="no cosign signature"):
        await strict.pull(references.parse(name))


async def test_the_signature_of_an_index_covers_its_platforms(
    strict: Puller, store: ImageStore, registry: TestRegistry
) -> None:
    name = registry.push("shop:1", SHOP)
    registry.manifests["shop:1"] = both = index({"amd64": SHOP, "arm64": SHOP})
    KEY.sign(registry, "shop", digest_of(both))
    pulled = await strict.pull(references.parse(name))
    assert store.find(f"{name}@{digest_of(both)}", SIGNED.policy) == pulled


async def test_a_cached_image_counts_once_it_is_verified_and_while_its_key_does(
    puller: Puller, strict: Puller, store: ImageStore, registry: TestRegistry
) -> None:
    name = registry.push("shop:1", SHOP)
    cached = await puller.pull(references.parse(name))
    spellings = name, cached.id, f"{name}@{SHOP.digest}"
    assert not any(store.find(each, SIGNED.policy) for each in spellings)
    KEY.sign(registry, "shop", SHOP.digest)
    await strict.pull(references.parse(name))
    assert all(registry.count("GET", digest) == 1 for digest in SHOP.blobs)
    assert all(store.find(each, SIGNED.policy) for each in spellings)
    assert not store.find(name, settings({"images": "*", "keys": [OTHER.pem]}).policy)


async def test_a_mirror_without_the_signature_is_passed_over(
    store: ImageStore, executor: ThreadPoolExecutor, registry: TestRegistry
) -> None:
    name = registry.push("shop:1", SHOP)
    KEY.sign(registry, "shop", SHOP.digest)
    async with serving() as mirror:
        mirror.push("shop:1", FORGED)
        rules = settings({"images": "*", "keys": [KEY.pem]}, mirrors=f"*={mirror.address}")
        pulled = await Puller(store, executor, rules).pull(references.parse(name))
    assert pulled.manifest.digest == SHOP.digest


async def test_a_registry_that_is_not_allowed_is_not_contacted(
    store: ImageStore, executor: ThreadPoolExecutor, registry: TestRegistry
) -> None:
    puller = Puller(store, executor, settings({"images": f"{registry.address}/team"}))
    with pytest.raises(ImageRefused, match=r"does not allow .*/teams/shop, only .*/team"):
        await puller.pull(references.parse(registry.push("teams/shop:1", SHOP)))
    assert not registry.seen


@pytest.mark.release
@pytest.mark.skipif(COSIGN is None, reason="cosign is not installed")
@pytest.mark.parametrize("way", ["bundle-by-tag", "bundle-by-referrers", "simple-signing", "rsa"])
async def test_what_cosign_signs_is_accepted(
    store: ImageStore,
    executor: ThreadPoolExecutor,
    registry: TestRegistry,
    tmp_path: Path,
    way: str,
) -> None:
    accept_pushes(registry, referrers=way == "bundle-by-referrers")
    name = references.parse(registry.push("shop:1", SHOP))
    if way == "rsa":
        form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
        pem = rsa.generate_private_key(65537, 2048).private_bytes(
            *form, serialization.NoEncryption()
        )
        (tmp_path / "rsa.pem").write_bytes(pem)
        await cosign(tmp_path, "import-key-pair", "--key=rsa.pem", "--output-key-prefix=cosign")
    else:
        await cosign(tmp_path, "generate-key-pair")
    rule = {"images": registry.address, "keys": [(tmp_path / "cosign.pub").read_text()]}
    puller = Puller(store, executor, settings(rule))
    flags = *OFFLINE, "--key=cosign.key", f"--new-bundle-format={way != 'simple-signing'}".lower()
    if way == "bundle-by-tag":  # An attestation by the right key is no approval.
        (tmp_path / "scan.json").write_text("{}")
        await cosign(tmp_path, "attest", *flags, "--predicate=scan.json", str(name.at(SHOP.digest)))
    with pytest.raises(Unverified, match="no cosign signature"):
        await puller.pull(name)
    await cosign(tmp_path, "sign", *flags, str(name.at(SHOP.digest)))
    tags = {
        each.rpartition(SHOP.digest[7:])[2] for each in registry.manifests if ":sha256-" in each
    }
    assert tags == {"simple-signing": {".sig"}, "bundle-by-referrers": set()}.get(way, {""})
    with pytest.raises(Unverified, match="not signed by any of the policy's keys"):
        await Puller(store, executor, SIGNED).pull(name)
    assert (await puller.pull(name)).manifest.digest == SHOP.digest
