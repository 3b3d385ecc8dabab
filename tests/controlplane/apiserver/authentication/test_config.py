"""Each setting turns on one kind of credential, and no other."""

import asyncio
import base64

import jwt
import pytest

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.authentication.config import (
    Authentication,
    AuthenticationConfig,
)
from podling.controlplane.apiserver.authentication.service_accounts import ServiceAccountConfig
from podling.controlplane.apiserver.authentication.token_keys import TokenKeys
from podling.controlplane.apiserver.users import InvalidToken, User
from podling.kube.objects import errors
from tests.controlplane.apiserver.api import NOW, TOKEN_KEY
from tests.controlplane.apiserver.authentication.known_objects import KnownObjects
from tests.controlplane.apiserver.authentication.oidc_provider import provider, published

__all__ = ["provider", "published"]

ISSUER = "https://cluster.example"
ACCOUNTS = ServiceAccountConfig(signing_key=TOKEN_KEY, issuers=(ISSUER,))
ACCOUNT = {"metadata": {"namespace": "web", "name": "robot", "uid": "1"}}
BOOTSTRAP = {
    "token-id": b"abcdef",
    "token-secret": b"0123456789abcdef",
    "usage-bootstrap-authentication": b"true",
}
OBJECTS = KnownObjects(
    {
        ("serviceaccounts", "web", "robot"): ACCOUNT,
        ("secrets", "kube-system", "bootstrap-token-abcdef"): {
            "type": "bootstrap.kubernetes.io/token",
            "data": {key: base64.b64encode(text).decode() for key, text in BOOTSTRAP.items()},
        },
    }
)


def authentication(**settings):
    config = AuthenticationConfig(**settings)
    return Authentication(config, OBJECTS, lambda: asyncio.sleep(0), lambda: NOW, lambda: "id")


def issue(bound=None, seconds=600, audience=ISSUER):
    spec = {"expirationSeconds": seconds, "audiences": [audience]}
    return authentication(service_accounts=ACCOUNTS).tokens.issue(ACCOUNT, bound, None, spec)[0]


@pytest.fixture
def kinds(provider):
    """For each setting: its value, a token that it makes valid, and that token's user."""
    claims = {"iss": provider.issuer_url, "aud": "podling", "exp": NOW + 60, "sub": "jane"}
    return {
        "service_accounts": (ACCOUNTS, issue(), "system:serviceaccount:web:robot"),
        "static_tokens": ({token_file.digest("sesame"): User("ann")}, "sesame", "ann"),
        "bootstrap_tokens": (True, "abcdef.0123456789abcdef", "system:bootstrap:abcdef"),
        "oidc": (provider, TokenKeys(TOKEN_KEY).sign(claims), f"{provider.issuer_url}#jane"),
    }


async def test_a_kind_of_token_is_accepted_with_its_setting_and_only_then(kinds):
    for setting, (value, token, name) in kinds.items():
        alone = authentication(**{setting: value}).callers
        assert (await alone.request(None, f"Bearer {token}")).name == name
        others = {other: each[0] for other, each in kinds.items() if other != setting}
        with pytest.raises(errors.Unauthorized):
            await authentication(**others).callers.request(None, f"Bearer {token}")


async def test_every_kind_of_token_is_good_for_the_audience_of_the_api_alone(kinds):
    callers = authentication(**{setting: each[0] for setting, each in kinds.items()}).callers
    for _, token, _ in kinds.values():
        assert (await callers.token(token, ["vault", ISSUER])).audiences == (ISSUER,)
        with pytest.raises(InvalidToken):
            await callers.token(token, ["vault"])


async def test_a_token_that_is_no_valid_text_is_merely_wrong(kinds):
    callers = authentication(**{setting: each[0] for setting, each in kinds.items()}).callers
    with pytest.raises(errors.Unauthorized):
        await callers.request(None, "Bearer \udcff")


async def test_anonymous_requests_can_be_turned_off():
    assert (await authentication().callers.request(None, "")).name == "system:anonymous"
    with pytest.raises(errors.Unauthorized):
        await authentication(anonymous=False).callers.request(None, "")


@pytest.mark.parametrize(
    ("kind", "seconds", "audience", "valid"),
    [
        ("Pod", 3607, ISSUER, 365 * 86400),
        ("Pod", 3600, ISSUER, 3600),
        ("Pod", 3607, "vault", 3607),
        ("Secret", 3607, ISSUER, 3607),
        (None, 3607, ISSUER, 3607),
    ],
)
def test_only_the_token_that_a_pod_gets_unasked_is_extended(kind, seconds, audience, valid):
    bound = kind and {"kind": kind, "metadata": {"name": "bound", "uid": "2"}}
    claims = jwt.decode(issue(bound, seconds, audience), options={"verify_signature": False})
    assert claims["exp"] == NOW + valid
