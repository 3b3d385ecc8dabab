"""Manifests and configurations, in the formats of the OCI and of Docker."""

import json

import pytest

from podling.node.images import descriptors
from podling.node.images.descriptors import ImageConfig, InvalidImage, digest_of

DIFF = "sha256:" + "a" * 64
BLOB = {"mediaType": "a", "digest": DIFF, "size": 1}


def config(**document):
    return descriptors.image_config(
        json.dumps({"rootfs": {"diff_ids": [DIFF]}} | document).encode()
    )


def test_a_configuration_has_its_settings_and_needs_none_of_them():
    settings = {
        "Entrypoint": ["a"], "Cmd": ["b"], "Env": ["C=d=e"], "User": "f", "WorkingDir": "/g",
        "StopSignal": "INT", "Volumes": {"/h": {}},
    }  # fmt: skip
    assert config(config=settings, architecture="arm64", os="windows") == ImageConfig(
        ("a",), ("b",), {"C": "d=e"}, "f", "/g", "INT", ("/h",), (DIFF,), "windows/arm64"
    )
    for nothing in (None, dict.fromkeys(settings)):
        assert config(config=nothing) == ImageConfig((), (), {}, "", "", "", (), (DIFF,), "")
    assert config(architecture="arm64").platform == "linux/arm64"


@pytest.mark.parametrize(
    "document",
    [{"config": {"Env": [1]}}, {"rootfs": {}}, {"rootfs": {"diff_ids": [DIFF, "../etc"]}}],
)
def test_a_malformed_configuration_is_refused(document):
    with pytest.raises(InvalidImage):
        config(**document)


@pytest.mark.parametrize("listed", [7, ["a"], [{"platform": "a"}], [BLOB, {"annotations": ["a"]}]])
def test_a_malformed_index_is_refused(listed):
    with pytest.raises(InvalidImage, match="must be a list of descriptors"):
        descriptors.entries({"manifests": listed})


@pytest.mark.parametrize("key", ["io.containerd.manifest.subject", "vnd.docker.reference.type"])
def test_an_attestation_is_no_image(key):
    assert descriptors.entries({"manifests": [BLOB | {"annotations": {key: "a"}}, BLOB]}) == [BLOB]


@pytest.mark.parametrize(
    ("machine", "architecture", "variants"),
    [
        ("x86_64", "amd64", ["v4", "v3", "v2", "v1", ""]),
        ("aarch64", "arm64", ["v9", "v8.2", "v8.1", "v8.0", "v8", ""]),
        ("armv7l", "arm", ["v5", "v6", "", "v7"]),
        ("armv6l", "arm", ["", "v5", "v6"]),
    ],
)
def test_any_variant_of_the_processor_beats_no_platform_and_worse_variants(
    machine, architecture, variants
):
    listed = [BLOB]
    for size, variant in enumerate(variants, 2):
        platform = {"os": "linux", "architecture": architecture, "variant": variant}
        listed.append(BLOB | {"platform": platform, "size": size})
        assert descriptors.for_this_machine({"manifests": listed}, machine).size == size


def test_the_platforms_of_an_image_that_does_not_fit_are_named():
    platforms = [
        {"os": "windows", "architecture": "amd64"},
        {"os": "linux", "architecture": "arm", "variant": "v7"},
    ]
    index = {"manifests": [BLOB | {"platform": each} for each in platforms]}
    with pytest.raises(InvalidImage, match=r"linux/amd64 .*: it has windows/amd64, linux/arm/v7$"):
        descriptors.for_this_machine(index, "x86_64")


def test_dockers_manifest_and_one_without_a_type_are_read_and_an_index_is_not():
    def read(**fields):
        return descriptors.manifest(
            json.dumps({"config": BLOB, "layers": [BLOB]} | fields).encode()
        )

    assert read() == read(mediaType="application/vnd.docker.distribution.manifest.v2+json")
    with pytest.raises(InvalidImage, match=r"vnd\.oci\.image\.index\.v1\+json is not supported"):
        read(manifests=[])


@pytest.mark.parametrize("read", [descriptors.describe, descriptors.manifest])
def test_an_image_in_dockers_first_format_is_named_as_such(read):
    old = {"schemaVersion": 1, "name": "old", "fsLayers": [{"blobSum": digest_of(b"")}]}
    with pytest.raises(InvalidImage, match="Docker's old format, schema 1"):
        read(json.dumps(old).encode())


@pytest.mark.parametrize("config", [None, {}, [], {"mediaType": "a", "digest": "b", "size": "c"}])
def test_a_manifest_without_a_proper_configuration_is_refused_in_plain_words(config):
    with pytest.raises(InvalidImage, match=r"must have a mediaType, a digest and a size$"):
        descriptors.manifest(json.dumps({"schemaVersion": 2, "config": config}).encode())


def test_a_chain_id_covers_all_lower_layers():
    second = digest_of(b"a b")
    assert descriptors.chain_ids("abc") == ["a", second, digest_of(f"{second} c".encode())]
