"""cosign's bundles, made by hand from the DSSE protocol, and the keys that may sign them."""

import base64
import json

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from podling.node.images import signatures

DIGEST = "sha256:" + "a" * 64
KEY = ec.generate_private_key(ec.SECP256R1())


def pem(public_key):
    form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    return public_key.public_bytes(*form).decode()


def bundle(kind="application/vnd.in-toto+json", **changes):
    statement = {
        "subject": [{"digest": {"sha512": "b"}}, {"digest": {"sha256": "a" * 64}}],
        "predicateType": "https://sigstore.dev/cosign/sign/v1",
    }
    payload = json.dumps(statement | changes)
    message = f"DSSEv1 {len(kind)} {kind} {len(payload)} {payload}".encode()
    signature = base64.b64encode(KEY.sign(message, ec.ECDSA(hashes.SHA256()))).decode()
    envelope = {
        "payload": base64.b64encode(payload.encode()).decode(),
        "payloadType": kind,
        "signatures": [{"sig": signature}],
    }
    return json.dumps({"dsseEnvelope": envelope}).encode()


def rsa_key(bits):
    return pem(rsa.RSAPublicNumbers(65537, 2**bits - 1).public_key())


def test_a_bundle_counts_only_for_the_key_that_signed_it():
    stranger = pem(ec.generate_private_key(ec.SECP256R1()).public_key())
    (signature,) = signatures.of_bundle(bundle(), DIGEST)
    own = pem(KEY.public_key())
    assert list(signatures.signers(signature, [stranger, rsa_key(2048), own])) == [own]


@pytest.mark.parametrize(
    "changes",
    [
        {"subject": [{"digest": {"sha256": "b" * 64}}]},
        {"subject": 7},
        {"predicateType": "https://spdx.dev/Document"},
        {"kind": "text/plain"},
    ],
)
def test_a_statement_of_another_kind_or_about_another_image_approves_nothing(changes):
    assert signatures.of_bundle(bundle(**changes), DIGEST) == []


def test_a_key_that_is_weak_or_that_cosign_does_not_make_is_refused():
    others = ec.generate_private_key(ec.SECP384R1()), ed25519.Ed25519PrivateKey.generate()
    for text in (rsa_key(2047), *(pem(each.public_key()) for each in others)):
        with pytest.raises(ValueError, match="neither an ECDSA P-256 key nor RSA of at least 2048"):
            signatures.load_key(text)
