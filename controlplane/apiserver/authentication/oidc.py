"""Users who sign in elsewhere, at an OpenID provider, and show its ID token here."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from typing import Any

import aiohttp
import jwt

from podling.aiokit.clock import WallClock
from podling.aiokit.tls import verifying_context
from podling.controlplane.apiserver.access.authn import InvalidToken
from podling.controlplane.apiserver.authentication import oidc_claims
from podling.controlplane.apiserver.authentication.authenticators import Authenticated
from podling.controlplane.apiserver.authentication.oidc_claims import OidcConfig

DISCOVERY = "/.well-known/openid-configuration"
TIMEOUT = 10.0
"""Seconds for one document."""
REFRESH = 10.0
"""Seconds between two looks at the provider's keys, however many tokens name an unknown one."""


class OidcTokens:
    """Implements TokenAuthenticator. The provider's keys are fetched when they are needed."""

    def __init__(self, config: OidcConfig, audiences: Sequence[str], clock: WallClock) -> None:
        self._config = config
        self._audiences = audiences
        self._clock = clock
        self._jws = jwt.PyJWS(list(config.signing_algs))
        self._keys: dict[str | None, jwt.PyJWK] = {}
        self._looked = -REFRESH
        self._looking = asyncio.Lock()

    async def authenticate(self, token: str, audiences: Sequence[str]) -> Authenticated | None:
        common = tuple(each for each in audiences if each in self._audiences)
        if (audiences and not common) or not self._is_issuer_of(token):
            return None
        try:
            key = await self._key(jwt.get_unverified_header(token).get("kid"))
            claims = json.loads(self._jws.decode(token, key, list(self._config.signing_algs)))
        except (jwt.PyJWTError, ValueError, aiohttp.ClientError, OSError) as error:
            raise InvalidToken(f"oidc: verify token: {error}") from None
        return Authenticated(oidc_claims.user_of(claims, self._config, self._clock()), common)

    def _is_issuer_of(self, token: str) -> bool:
        try:
            claims = jwt.decode(token, options={"verify_signature": False})
        except (jwt.PyJWTError, ValueError, RecursionError):
            return False
        return bool(claims.get("iss") == self._config.issuer_url)

    async def _key(self, name: str | None) -> jwt.PyJWK:
        if name in self._keys:  # A fetch for a forged token must not delay valid ones.
            return self._keys[name]
        async with self._looking:
            now = asyncio.get_running_loop().time()
            if name not in self._keys and now - self._looked >= REFRESH:
                self._looked = now
                self._keys = await self._fetch()
        if name not in self._keys:
            raise InvalidToken("oidc: verify token: signed with an unknown key")
        return self._keys[name]

    async def _fetch(self) -> dict[str | None, jwt.PyJWK]:
        issuer = self._config.issuer_url
        context = verifying_context(cadata=self._config.authority)
        async with aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=context),
            timeout=aiohttp.ClientTimeout(total=TIMEOUT),
            raise_for_status=True,
        ) as session:
            configuration = await _document(session, issuer.rstrip("/") + DISCOVERY)
            if configuration.get("issuer") != issuer:
                raise ValueError(f"the provider calls itself {configuration.get('issuer')}")
            keys = jwt.PyJWKSet.from_dict(await _document(session, configuration["jwks_uri"]))
        return {key.key_id: key for key in keys.keys}


async def _document(session: aiohttp.ClientSession, url: str) -> dict[str, Any]:
    async with session.get(url) as answer:
        found = json.loads(await answer.read())
    if not isinstance(found, Mapping):
        raise ValueError(f"{url} is no JSON object")
    return dict(found)
