"""The keys of service accounts' tokens: JSON Web Tokens (RFC 7519) that others can verify too.

Their public halves are published as the documents of an OpenID provider, so that programs outside
of the cluster can trust the tokens (OpenID Connect Discovery 1.0).
"""

import base64
import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.algorithms import ECAlgorithm, RSAAlgorithm

from podling.controlplane.apiserver.users import InvalidToken

CACHE_SIZE = 1024
"""Tokens whose signatures are not verified again."""

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey

_CURVES = {"secp256r1": "ES256", "secp384r1": "ES384", "secp521r1": "ES512"}


class TokenKeys:
    """Signs with one key, and accepts the signatures of several."""

    def __init__(self, signing: bytes, accepted: Sequence[bytes] = ()) -> None:
        """`signing`: a private key; `accepted`: further keys, private or public. All PEM.

        Raises ValueError for what is no RSA key and none of a NIST curve.
        """
        self._private = _private(signing)
        publics = [self._private.public_key(), *map(_public, accepted)]
        self._public = {key_id(key): key for key in publics}
        self._key_id = key_id(publics[0])
        self._jws = jwt.PyJWS([*_CURVES.values(), "RS256"])
        self._verified: dict[str, Mapping[str, Any]] = {}

    def sign(self, claims: Mapping[str, Any]) -> str:
        payload = json.dumps(claims, separators=(",", ":")).encode()
        algorithm = algorithm_of(self._private)
        return self._jws.encode(payload, self._private, algorithm, {"kid": self._key_id})

    def read(self, token: str) -> Mapping[str, Any]:
        """The claims of a token that one of the keys signed. Raises InvalidToken."""
        claims = self._verified.get(token)
        if claims is None:
            claims = self._verify(token)
            if len(self._verified) >= CACHE_SIZE:
                self._verified.clear()
            self._verified[token] = claims
        return claims

    def _verify(self, token: str) -> Mapping[str, Any]:
        try:
            named = jwt.get_unverified_header(token).get("kid")
            keys = [self._public[named]] if named in self._public else self._public.values()
            for key in keys:
                try:
                    claims = json.loads(self._jws.decode(token, key, [algorithm_of(key)]))
                except (jwt.InvalidSignatureError, jwt.InvalidAlgorithmError):
                    continue
                if isinstance(claims, dict):
                    return claims
        except (jwt.PyJWTError, ValueError, RecursionError):
            pass
        raise InvalidToken("invalid signature")

    @property
    def algorithms(self) -> list[str]:
        return sorted({algorithm_of(key) for key in self._public.values()})

    def key_set(self) -> dict[str, Any]:
        """The public keys as a JSON Web Key Set (RFC 7517)."""
        return {"keys": [_jwk(name, key) for name, key in self._public.items()]}


def key_id(key: PublicKey) -> str:
    """The same for the same key on every server: a hash of its DER form."""
    der = key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return base64.urlsafe_b64encode(hashlib.sha256(der).digest()).rstrip(b"=").decode()


def algorithm_of(key: PrivateKey | PublicKey) -> str:
    """The algorithm's name in a token (RFC 7518, section 3.1)."""
    if isinstance(key, ec.EllipticCurvePrivateKey | ec.EllipticCurvePublicKey):
        return _CURVES[key.curve.name]
    return "RS256"


def _jwk(name: str, key: PublicKey) -> dict[str, Any]:
    if isinstance(key, ec.EllipticCurvePublicKey):
        jwk = ECAlgorithm.to_jwk(key, as_dict=True)
    else:
        jwk = RSAAlgorithm.to_jwk(key, as_dict=True)
        jwk.pop("key_ops", None)
    return {"use": "sig", **jwk, "kid": name, "alg": algorithm_of(key)}


def _private(pem: bytes) -> PrivateKey:
    key = serialization.load_pem_private_key(pem, password=None)
    if not isinstance(key, PrivateKey) or not _has_name(key):
        raise ValueError("the key that signs tokens must be RSA, or of a NIST curve")
    return key


def _public(pem: bytes) -> PublicKey:
    if b"PRIVATE KEY" in pem:
        return _private(pem).public_key()
    key = serialization.load_pem_public_key(pem)
    if not isinstance(key, PublicKey) or not _has_name(key):
        raise ValueError("a key that verifies tokens must be RSA, or of a NIST curve")
    return key


def _has_name(key: PrivateKey | PublicKey) -> bool:
    curve = getattr(key, "curve", None)
    return curve is None or curve.name in _CURVES
