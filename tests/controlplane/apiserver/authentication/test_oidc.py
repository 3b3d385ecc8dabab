"""Users of an OpenID provider: a real one over TLS, and the rules for its claims."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from podling.controlplane.apiserver.access.authn import AUTHENTICATED, InvalidToken, User
from podling.controlplane.apiserver.authentication import oidc_claims
from podling.controlplane.apiserver.authentication.oidc import OidcTokens
from podling.controlplane.apiserver.authentication.oidc_claims import OidcConfig
from podling.controlplane.apiserver.authentication.token_keys import TokenKeys
from tests.controlplane.apiserver.api import NOW, TOKEN_KEY
from tests.controlplane.apiserver.server import HOST, Certificates

ISSUER = "https://login.example"
CONFIG = OidcConfig(ISSUER, "podling")
CLAIMS = {"iss": ISSUER, "aud": "podling", "exp": NOW + 60, "sub": "jane", "email": "j@x.org"}


@pytest.mark.parametrize(
    ("config", "claims", "user"),
    [
        ({}, {}, User(f"{ISSUER}#jane", (AUTHENTICATED,))),
        ({"username_prefix": "-"}, {"aud": ["a", "podling"]}, User("jane", (AUTHENTICATED,))),
        ({"username_claim": "email"}, {}, User("j@x.org", (AUTHENTICATED,))),
        (
            {"username_prefix": "oidc:", "groups_claim": "roles", "groups_prefix": "oidc:"},
            {"roles": ["a", "b"]},
            User("oidc:jane", ("oidc:a", "oidc:b", AUTHENTICATED)),
        ),
    ],
)
def test_claims_become_a_user(config: Any, claims: Any, user: User) -> None:
    found = oidc_claims.user_of({**CLAIMS, **claims}, OidcConfig(ISSUER, "podling", **config), NOW)
    assert found == user


@pytest.mark.parametrize(
    ("config", "claims", "reason"),
    [
        ({}, {"aud": "another"}, "expected audience"),
        ({}, {"exp": NOW}, "expired"),
        ({}, {"nbf": NOW + 1}, "not valid yet"),
        ({}, {"sub": None}, "parse username"),
        ({"username_claim": "email"}, {"email_verified": False}, "email not verified"),
        ({"required_claims": {"org": "x"}}, {}, "required claim org"),
    ],
)
def test_claims_that_do_not_authenticate(config: Any, claims: Any, reason: str) -> None:
    with pytest.raises(InvalidToken, match=reason):
        oidc_claims.user_of({**CLAIMS, **claims}, OidcConfig(ISSUER, "podling", **config), NOW)


@pytest.fixture
async def provider(tmp_path: Path) -> AsyncIterator[OidcConfig]:
    """Publishes the keys of `TOKEN_KEY`."""
    certificates, issuer = Certificates(tmp_path), ""

    async def answer(request: web.Request) -> web.Response:
        if request.path == "/keys":
            return web.json_response(TokenKeys(TOKEN_KEY).key_set())
        return web.json_response({"issuer": issuer, "jwks_uri": f"{issuer}/keys"})

    context = certificates.server_context("server")
    context.verify_mode = 0  # type: ignore[assignment]
    runner = web.ServerRunner(web.Server(answer))  # type: ignore[arg-type]
    await runner.setup()
    site = web.TCPSite(runner, HOST, 0, ssl_context=context)
    await site.start()
    issuer = f"https://{HOST}:{runner.addresses[0][1]}"
    authority = certificates.path("ca.crt").read_text()
    yield OidcConfig(issuer, "podling", signing_algs=("ES256",), authority=authority)
    await runner.cleanup()


async def test_a_provider_s_keys_verify_its_tokens(provider: OidcConfig) -> None:
    tokens = OidcTokens(provider, ["api"], lambda: NOW)
    text = TokenKeys(TOKEN_KEY).sign({**CLAIMS, "iss": provider.issuer_url})
    found = await tokens.authenticate(text, ["api"])
    assert found is not None and found.user.name == f"{provider.issuer_url}#jane"
    another = TokenKeys(TOKEN_KEY).sign(CLAIMS)
    assert await tokens.authenticate(another, ["api"]) is None
    mixed = ".".join([*text.split(".")[:2], another.split(".")[2]])
    with pytest.raises(InvalidToken, match="Signature verification failed"):
        await tokens.authenticate(mixed, ["api"])
    assert await tokens.authenticate("x", ["api"]) is None


async def test_an_unavailable_provider_authenticates_no_user(provider: OidcConfig) -> None:
    away = OidcConfig(f"https://{HOST}:1", "podling", signing_algs=("ES256",))
    text = TokenKeys(TOKEN_KEY).sign({**CLAIMS, "iss": away.issuer_url})
    with pytest.raises(InvalidToken, match="verify token"):
        await OidcTokens(away, ["api"], lambda: NOW).authenticate(text, ["api"])
