"""The logins that `podling image pull` takes from Docker."""

import json
import os

import pytest

from podling.cluster.identity import docker_logins
from podling.node.images import references
from podling.node.images.logins import Credentials

HELPER = """#!/bin/sh
case "$1 $(cat)" in
  "get r.io") echo '{"Username": "ann", "Secret": "secret"}';;
  "get https://index.docker.io/v1/") echo '{"Username": "<token>", "Secret": "refresh"}';;
  "get locked.io") echo the keyring is locked; exit 1;;
  *) echo credentials not found in native keychain; exit 1;;
esac
"""


@pytest.fixture
def find(tmp_path, monkeypatch):
    (tmp_path / "docker-credential-test").write_text(HELPER)
    (tmp_path / "docker-credential-test").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))

    def find(image, **config):
        (tmp_path / "config.json").write_text(json.dumps(config))
        return docker_logins.find(references.parse(image))

    return find


def test_the_credential_store_has_the_logins(find) -> None:
    config = {"auths": {"r.io": {}}, "credsStore": "test"}
    assert find("r.io/a", **config) == [Credentials("ann", "secret")]
    assert find("nginx", **config) == [Credentials(identity_token="refresh")]
    assert find("other.io/a", **config) == []


def test_the_helper_of_a_registry_comes_before_the_store(find) -> None:
    assert find("r.io/a", credsStore="absent", credHelpers={"r.io": "test"})[0].username == "ann"


def test_a_helper_that_fails_is_named(find) -> None:
    with pytest.raises(docker_logins.LoginError, match="credential-absent is not on the PATH"):
        find("r.io/a", credsStore="absent")
    with pytest.raises(docker_logins.LoginError, match="the keyring is locked"):
        find("locked.io/a", credsStore="test")
