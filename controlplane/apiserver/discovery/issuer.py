"""The OpenID Connect Discovery 1.0 documents for verifying service account tokens. Pure."""

import hashlib
from collections.abc import Mapping
from typing import Any

import orjson

from podling.controlplane.apiserver.discovery.discovery import Document

CONFIGURATION = "/.well-known/openid-configuration"
KEYS = "/openid/v1/jwks"
FOR_AN_HOUR = "public, max-age=3600"


class IssuerDocuments:
    """Serves the issuer's configuration and key set, provided that the issuer is an https URL."""

    def __init__(
        self, issuer: str, jwks_uri: str, algorithms: list[str], keys: Mapping[str, Any]
    ) -> None:
        configuration = {
            "issuer": issuer,
            "jwks_uri": jwks_uri,
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": algorithms,
        }
        self._documents = {
            CONFIGURATION: _document(configuration, "application/json"),
            KEYS: _document(keys, "application/jwk-set+json"),
        }
        if not issuer.startswith("https://"):
            self._documents.clear()

    def paths(self) -> list[str]:
        return list(self._documents)

    def answer(self, path: str) -> Document | None:
        return self._documents.get(path.rstrip("/"))


def _document(content: Mapping[str, Any], content_type: str) -> Document:
    body = orjson.dumps(content)
    return Document(content_type, body, f'"{hashlib.sha256(body).hexdigest()}"', FOR_AN_HOUR)
