"""Every form of a TLS Secret is served, or an Event says why not."""

import textwrap

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from podling.proxy.http_core.table import Certificate
from tests.aiokit.certificate_cases import cases
from tests.proxy.certificates import secret, self_signed, trusting
from tests.proxy.ingress.objects import ingress

OWN, OTHER = self_signed("shop"), self_signed("other")
BOM = b"\xef\xbb\xbf"
WEB = ingress("web", "shop/ web", tls=[{"secretName": "tls"}])


def indented(data):
    return textwrap.indent(data.decode(), "    ").encode()


FORMS = {
    "byte order marks": Certificate(BOM + OWN.chain, BOM + OWN.key),
    "no newline between certificates": Certificate(OWN.chain.strip() + OTHER.chain, OWN.key),
    "indented lines": Certificate(indented(OWN.chain), indented(OWN.key)),
    "spaces for newlines": Certificate(OWN.chain.replace(b"\n", b" "), OWN.key),
    "everything in both": Certificate(OWN.key + OWN.chain, OTHER.chain + OWN.key),
}


@pytest.mark.parametrize("form", FORMS)
async def test_the_layout_of_the_pem_does_not_matter(world, form):
    await world.backends("web")
    await world.create(secret("tls", FORMS[form]), WEB)
    await world.expect("shop/", "web", ssl=trusting(OWN))


async def test_a_chain_that_is_cut_off_is_served_and_reported(world):
    await world.backends("web")
    await world.create(secret("tls", Certificate(OWN.chain + OTHER.chain[:200], OWN.key)), WEB)
    assert "damaged" in await world.event("web", "InvalidSecret")
    await world.expect("shop/", "web", ssl=trusting(OWN))


@pytest.mark.parametrize(
    "key",
    [rsa.generate_private_key(65537, 1024), ec.generate_private_key(ec.SECP256K1())],
    ids=["RSA 1024", "secp256k1"],
)
async def test_a_key_that_openssl_refuses_is_reported(world, key):
    await world.create(secret("tls", self_signed("shop", key=key)), WEB)
    assert "OpenSSL refuses it" in await world.event("web", "InvalidSecret")


async def test_a_signature_with_sha_1_is_reported(world):
    server = cases()["SHA-1"].chain[0]
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    key = server.key.private_bytes(pem, form, serialization.NoEncryption())
    await world.create(secret("tls", Certificate(server.pem, key)), WEB)
    assert "SHA1" in await world.event("web", "InvalidSecret")


async def test_tls_without_a_secret_is_reported(world):
    await world.create(ingress("web", "shop/ web", tls=[{"hosts": ["shop"]}]))
    assert "needs a secretName for shop" in await world.event("web", "InvalidSecret")
