"""Fixtures for an OIDC provider behind a real TLS socket."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from podling.controlplane.apiserver.authentication.oidc_claims import OidcConfig
from podling.controlplane.apiserver.authentication.token_keys import TokenKeys
from tests.controlplane.apiserver.api import TOKEN_KEY
from tests.controlplane.apiserver.server import HOST, Certificates


@pytest.fixture
def published() -> dict[str, Any]:
    """The provider's documents by path, apart from its configuration."""
    return {"/keys": TokenKeys(TOKEN_KEY).key_set()}


@pytest.fixture
async def provider(tmp_path: Path, published: dict[str, Any]) -> AsyncIterator[OidcConfig]:
    """Publishes the keys of `TOKEN_KEY`."""
    certificates, issuer = Certificates(tmp_path), ""

    async def answer(request: web.Request) -> web.Response:
        if request.path == "/keys":
            return web.json_response(published["/keys"])
        if request.headers.get("Authorization") == "Bearer for-groups":
            return web.Response(text=published[request.path])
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
