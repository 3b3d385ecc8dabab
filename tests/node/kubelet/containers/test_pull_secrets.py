import base64
import json
from typing import Any

import pytest

from podling.node.kubelet.containers import pull_secrets
from podling.node.kubelet.containers.references import SECRET, Reference, Sources


def auths(image: str, **data: Any) -> list[str]:
    """Names to log in with, of one Secret with these entries."""
    encoded = {
        key: base64.b64encode(json.dumps(value).encode()).decode() for key, value in data.items()
    }
    sources = Sources({(SECRET, "login"): {"kind": "Secret", "data": encoded}})
    secrets = [Reference(SECRET, "login"), Reference(SECRET, "gone", optional=True)]
    return [
        f"{auth.username}:{auth.password}"
        for auth in pull_secrets.credentials(image, secrets, sources)
    ]


def config(*registries: str) -> dict[str, Any]:
    return {
        "auths": {name: {"username": str(n), "password": "p"} for n, name in enumerate(registries)}
    }


@pytest.mark.parametrize(
    ("image", "registries", "users"),
    [
        ("example.com/a:1", ["example.com"], ["0:p"]),
        ("example.com/a:1", ["https://example.com/v2/"], ["0:p"]),
        ("example.com:5000/a", ["example.com"], []),
        ("example.com/a/b", ["example.com", "example.com/a", "example.com/aa"], ["1:p", "0:p"]),
        ("nginx", ["https://index.docker.io/v1/"], ["0:p"]),
        ("nginx", ["docker.io"], ["0:p"]),
        ("a.example.com/b", ["*.example.com"], ["0:p"]),
        ("not an image", ["example.com"], []),
    ],
)
def test_the_registry_chooses_the_login(
    image: str, registries: list[str], users: list[str]
) -> None:
    assert auths(image, **{".dockerconfigjson": config(*registries)}) == users


def test_both_forms_of_the_file_are_read() -> None:
    entry = {"auth": base64.b64encode(b"ann:a:b").decode()}
    assert auths("example.com/a", **{".dockercfg": {"example.com": entry}}) == ["ann:a:b"]
    assert auths("example.com/a", **{".dockerconfigjson": {"auths": {"example.com": entry}}}) == [
        "ann:a:b"
    ]


@pytest.mark.parametrize("broken", [[], {"auths": 1}, {"auths": {"example.com": 7}}, "text"])
def test_a_secret_that_makes_no_sense_logs_nobody_in(broken: Any) -> None:
    assert auths("example.com/a", **{".dockerconfigjson": broken}) == []


def test_a_pod_can_do_without_its_pull_secrets() -> None:
    found = pull_secrets.of_pod({"spec": {"imagePullSecrets": [{"name": "a"}]}})
    assert found == [Reference(SECRET, "a", optional=True)]
