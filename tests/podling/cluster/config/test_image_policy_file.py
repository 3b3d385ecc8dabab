"""The file of `--image-policy`."""

from pathlib import Path

import pytest

from podling.cluster.config import image_policy_file
from podling.cluster.config.flag_values import SettingsError
from tests.node.images.signing import Key

VERSION_1 = Path(__file__).with_name("image_policy_version_1.yaml")


@pytest.mark.parametrize(
    ("name", "images", "keys", "local"),
    [
        ("ghcr.io/shop/web:1", "ghcr.io/shop", 1, False),
        ("GHCR.IO:0443/shop", "ghcr.io/shop", 1, False),
        ("ghcr.io/shop/tools/lint", "ghcr.io/shop/tools", 0, False),
        ("ghcr.io/shopping", "*", 0, False),
        ("busybox:1.36", "docker.io/library/busybox", 0, True),
    ],
)
def test_the_longest_rule_applies(name: str, images: str, keys: int, local: bool) -> None:
    rule = image_policy_file.load(image_policy_file.read(VERSION_1)).find(name)
    assert rule is not None
    assert (rule.images, len(rule.keys), rule.local) == (images, keys, local)


def test_a_key_file_is_stored_with_the_policy(tmp_path: Path) -> None:
    key = Key().pem
    (tmp_path / "cosign.pub").write_text(key)
    (tmp_path / "policy.yaml").write_text("rules: [{images: ghcr.io, keys: [cosign.pub]}]")
    policy = image_policy_file.load(image_policy_file.read(tmp_path / "policy.yaml"))
    assert policy.rules[0].keys == (key,)
    assert policy.find("nginx") is None


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "must be a map"),
        ("rules: []", "no pod could run"),
        ("version: 2", "has version 2"),
        ("rules: [{images: nginx}]", "such as docker.io/library/nginx"),
        ("rules: [{images: 'ghcr.io/shop:1'}]", "without a tag"),
        ("rules: [{images: ghcr.io, key: a}]", "unknown key `key`"),
        ("rules: [{images: ghcr.io, keys: []}]", "at least one"),
        ("rules: [{images: ghcr.io, keys: }]", "must be a list"),
        ("rules: [{images: ghcr.io, keys: [a], local: true}]", "would run unsigned programs"),
        ("rules: [{images: ghcr.io}, {images: ghcr.io/}]", "two rules for ghcr.io"),
        ("rules: [{images: ghcr.io, keys: [gone.pub]}]", "cannot read .*gone.pub"),
        ("rules: [{images: ghcr.io, keys: [policy.yaml]}]", "policy.yaml: it is not a public key"),
    ],
)
def test_a_mistake_never_weakens_the_policy(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "policy.yaml").write_text(text)
    with pytest.raises(SettingsError, match=message):
        image_policy_file.read(tmp_path / "policy.yaml")


def test_an_official_image_may_be_written_without_library(tmp_path: Path) -> None:
    rules = "{images: docker.io/busybox, local: true}, {images: docker.io/library}"
    (tmp_path / "policy.yaml").write_text(f"rules: [{rules}]")
    policy = image_policy_file.load(image_policy_file.read(tmp_path / "policy.yaml"))
    names = "busybox:1.36", "docker.io/busybox", "busybox/tools", "busyboxes", "nginx"
    assert [policy.is_local(name) for name in names] == [True, True, True, False, False]


def test_a_key_file_may_be_in_the_home_directory(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "cosign.pub").write_text(key := Key().pem)
    (tmp_path / "policy.yaml").write_text("rules: [{images: ghcr.io, keys: [~/cosign.pub]}]")
    assert image_policy_file.load(image_policy_file.read("~/policy.yaml")).rules[0].keys == (key,)
