"""Which certificates the built-in signers give out, and what is in them."""

import base64
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from podling.aiokit.clock import system_wall_clock
from podling.cluster.identity.certificates import Authority
from podling.controlplane.controllers.identity import certificate_rules as rules
from podling.controlplane.controllers.identity.certificate_authority import CertificateAuthority
from podling.kube import kinds
from podling.kube.objects import timestamps
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import CONFIG, running

KEY = ec.generate_private_key(ec.SECP256R1())
NOW = 1_700_000_000.0
CLIENT = ["digital signature", "client auth"]
SERVER = ["digital signature", "key encipherment", "server auth"]
NODE = ("system:node:n-1", "system:nodes")


def request(
    signer: str, usages: list[str], subject: tuple[str, str] = NODE, dns: str = "", **spec: Any
) -> Object:
    names = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, subject[1]),
        x509.NameAttribute(NameOID.COMMON_NAME, subject[0]),
    ]
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(names))
    if dns:
        san = x509.SubjectAlternativeName([x509.DNSName(dns)])
        builder = builder.add_extension(san, critical=False)
    pem = builder.sign(KEY, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    encoded = base64.b64encode(pem).decode()
    return {
        "metadata": {"name": "r", "creationTimestamp": timestamps.format_time(NOW)},
        "spec": {"signerName": signer, "usages": usages, "request": encoded, **spec},
    }


@pytest.mark.parametrize(
    ("asked", "complaint"),
    [
        (request(rules.API_CLIENT, ["client auth"], ("jane", "people")), ""),
        (request(rules.API_CLIENT, SERVER), "usages"),
        (request(rules.KUBELET_CLIENT, CLIENT), ""),
        (request(rules.KUBELET_CLIENT, ["client auth"]), "usages"),
        (request(rules.KUBELET_CLIENT, CLIENT, ("jane", "system:nodes")), "common name"),
        (request(rules.KUBELET_CLIENT, CLIENT, ("system:node:x", "people")), "organization"),
        (request(rules.KUBELET_CLIENT, CLIENT, dns="n-1"), "not allowed"),
        (request(rules.KUBELET_SERVING, SERVER, dns="n-1"), ""),
        (request(rules.KUBELET_SERVING, SERVER), "must have DNS names"),
        (request(rules.LEGACY, ["code signing"], ("x", "y")), ""),
    ],
)
def test_each_signer_has_its_rules(asked: Object, complaint: str) -> None:
    if not complaint:
        rules.check(asked, rules.parse(asked))
        return
    with pytest.raises(rules.Unfit, match=complaint):
        rules.check(asked, rules.parse(asked))


def test_a_node_s_client_certificate_needs_no_person() -> None:
    own = request(rules.KUBELET_CLIENT, CLIENT, username=NODE[0])
    first = request(rules.KUBELET_CLIENT, CLIENT, username="system:bootstrap:abcdef")
    serving = request(rules.KUBELET_SERVING, SERVER, dns="n-1", username=NODE[0])
    found = [rules.permission(each, rules.parse(each)) for each in (own, first, serving)]
    assert found == ["selfnodeclient", "nodeclient", ""]


@pytest.fixture
def root(tmp_path: Path) -> tuple[bytes, bytes]:
    """Certificate and key of an authority."""
    pem = tmp_path / "ca.crt", tmp_path / "ca.key"
    Authority.create("root", system_wall_clock).save(*pem)
    return pem[0].read_bytes(), pem[1].read_bytes()


def test_a_certificate_is_what_was_asked_for(root: tuple[bytes, bytes]) -> None:
    asked = request(rules.KUBELET_SERVING, SERVER, dns="n-1", expirationSeconds=3600)
    now = system_wall_clock()
    signed = CertificateAuthority(*root).sign(asked, rules.parse(asked), now)
    found = x509.load_pem_x509_certificate(signed)
    found.verify_directly_issued_by(x509.load_pem_x509_certificate(root[0]))
    assert found.subject.rfc4514_string() == "CN=system:node:n-1,O=system:nodes"
    assert found.not_valid_after_utc.timestamp() == int(now + 3600)
    purposes = found.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert list(purposes) == [ExtendedKeyUsageOID.SERVER_AUTH]
    usage = found.extensions.get_extension_for_class(x509.KeyUsage).value
    assert (usage.digital_signature, usage.key_encipherment, usage.key_cert_sign) == (
        True, True, False,
    )  # fmt: skip


def test_requests_are_kept_for_a_time() -> None:
    asked = request(rules.LEGACY, CLIENT)
    assert rules.kept_until(asked) == NOW + 24 * 3600
    decided = {"type": "Denied", "lastUpdateTime": timestamps.format_time(NOW + 5)}
    assert rules.kept_until({**asked, "status": {"conditions": [decided]}}) == NOW + 5 + 3600


async def test_requests_are_approved_signed_and_refused(root: tuple[bytes, bytes]) -> None:
    """The requester is an administrator, who may have certificates of nodes."""
    config = replace(CONFIG, root_ca=root[0].decode(), signing_key=root[1])
    async with running(config) as world:

        async def status(name: str, field: str) -> Any:
            found = await world.get(kinds.CERTIFICATE_SIGNING_REQUEST, name)
            return (found.get("status") or {}).get(field)

        async def make(name: str, asked: Object) -> Object:
            return await world.make(kinds.CERTIFICATE_SIGNING_REQUEST, asked, name=name)

        async def is_signed(name: str) -> bool:
            return bool(await status(name, "certificate"))

        await make("node", request(rules.KUBELET_CLIENT, CLIENT))
        await world.until("the node's certificate", lambda: is_signed("node"))
        (approved,) = await status("node", "conditions")
        assert (approved["type"], approved["reason"]) == ("Approved", "AutoApproved")

        for name, usages in (("jane", ["client auth"]), ("odd", ["code signing"])):
            made = await make(name, request(rules.API_CLIENT, usages, ("jane", "people")))
            condition = {"type": "Approved", "status": "True", "reason": "x", "message": "y"}
            decided = {**made, "status": {"conditions": [condition]}}
            await world.client.update(kinds.CERTIFICATE_SIGNING_REQUEST, decided, "approval")
        await world.until("jane's certificate", lambda: is_signed("jane"))

        async def has_failed() -> bool:
            return "Failed" in [each["type"] for each in await status("odd", "conditions")]

        await world.until("the refusal", has_failed)
        assert not await is_signed("odd")
