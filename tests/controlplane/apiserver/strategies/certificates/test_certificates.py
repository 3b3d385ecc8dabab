"""Requests for certificates, who decides about them, and trust bundles."""

import base64
import copy
from base64 import b64encode

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.controlplane.apiserver.strategies.certificates.certificate_requests import approve
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver import certificates
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)

REQUEST = kinds.CERTIFICATE_SIGNING_REQUEST
BUNDLE = kinds.CLUSTER_TRUST_BUNDLE
POD_REQUEST = kinds.POD_CERTIFICATE_REQUEST
CERTIFICATE = base64.b64encode(certificates.AUTHORITY.encode()).decode()


def condition(type_: str, status: str = "True", **more: str) -> Object:
    return {"type": type_, "status": status, **more}


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (REQUEST, {"spec.request": "YQ=="}, "PEM block type must be CERTIFICATE REQUEST"),
        (REQUEST, {"spec.usages": []}, "spec.usages: Required value"),
        (REQUEST, {"spec.usages": ["any", "any"]}, 'spec.usages[1]: Duplicate value: "any"'),
        (REQUEST, {"spec.usages": ["all"]}, 'spec.usages[0]: Unsupported value: "all"'),
        (REQUEST, {"spec.signerName": "a"}, "must be a fully qualified domain and path of the"),
        (REQUEST, {"spec.signerName": "a/b"}, "should be a domain with at least two segments"),
        (REQUEST, {"spec.signerName": "a.B/c"}, 'validating label "B": a lowercase RFC 1123'),
        (REQUEST, {"spec.expirationSeconds": 10}, "may not specify a duration less than 600 sec"),
        (BUNDLE, {"spec.trustBundle": "nothing"}, "at least one trust anchor must be provided"),
        (
            BUNDLE,
            {"spec.trustBundle": certificates.AUTHORITY * 2},
            "duplicate trust anchor (indices [0 1])",
        ),
        (
            BUNDLE,
            {"spec.trustBundle": certificates.REQUEST},
            "entry 0 has bad block type: CERTIFICATE REQUEST",
        ),
        (BUNDLE, {"metadata.name": "a:b"}, 'must not have ":" in its name'),
        (
            BUNDLE,
            {"spec.signerName": "a.b/c"},
            "ClusterTrustBundle for signerName a.b/c must be named with prefix a.b:c:",
        ),
        (POD_REQUEST, {"spec.podUID": ""}, 'spec.podUID: Invalid value: "": must not be empty'),
        (
            POD_REQUEST,
            {"spec.signerName": "kubernetes.io/a", "spec.maxExpirationSeconds": 90000},
            "must be in the range [3600, 86400]",
        ),
        (POD_REQUEST, {"spec.stubPKCS10Request": None}, "exactly one of (stubPKCS10Request) or"),
        (POD_REQUEST, {"spec.stubPKCS10Request": "YQ=="}, "must be a valid PKCS#10 CSR"),
    ],
)
def test_mistakes_are_named_with_their_path(kind: Kind, changes: Changes, expected: str) -> None:
    [found] = refusals(kind, changes)
    assert expected in found


def test_the_server_says_who_asks() -> None:
    obj = created(REQUEST, {"spec.groups": ["system:masters"], "status": {"conditions": [1]}})
    assert obj["spec"]["groups"] == ["system:unauthenticated"]
    user = User("ann", ("staff",), "7", {"team": ("a",)})
    STRATEGIES[REQUEST].prepare_create(obj, WriteContext(0.0, user))
    shown = {field: obj["spec"][field] for field in ("username", "groups", "uid", "extra")}
    assert shown == {"username": "ann", "groups": ["staff"], "uid": "7", "extra": {"team": ["a"]}}
    assert obj["status"] == {}


def test_nothing_but_decision_and_certificate_changes() -> None:
    old = created(REQUEST)
    new = copy.deepcopy(old)
    new["spec"]["usages"] = ["any"]
    new["status"] = {"certificate": CERTIFICATE}
    STRATEGIES[REQUEST].prepare_update(new, old, WriteContext(0.0))
    assert (new["spec"], new["status"]) == (old["spec"], old["status"])


def decided(old: Object, *conditions: Object) -> tuple[Object, list[str]]:
    new = copy.deepcopy(old)
    new["status"] = {"conditions": list(conditions), "certificate": CERTIFICATE}
    return new, [str(error) for error in approve(new, old, 60.0)]


def test_an_approval_notes_its_time_and_is_never_taken_back() -> None:
    old = created(REQUEST)
    approved, wrong = decided(old, condition("Approved"))
    time = "1970-01-01T00:01:00Z"
    noted = condition("Approved", lastUpdateTime=time, lastTransitionTime=time)
    assert (approved["status"], wrong) == ({"conditions": [noted]}, [])
    _, [wrong_text] = decided(approved)
    assert wrong_text == (
        'status.conditions: Forbidden: updates may not remove a condition of type "Approved"'
    )


@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        ([condition("Approved"), condition("Denied")], "are mutually exclusive"),
        ([condition("Approved", "False")], 'Unsupported value: "False": supported values: "True"'),
        ([condition("")], "status.conditions[0].type: Required value"),
        ([condition("a"), condition("a")], "status.conditions[1].type: Duplicate value"),
    ],
)
def test_a_decision_is_one_word(conditions: list[Object], expected: str) -> None:
    _, [wrong] = decided(created(REQUEST), *conditions)
    assert expected in wrong


@pytest.mark.parametrize(
    ("status", "before", "expected"),
    [
        ({"certificate": CERTIFICATE}, {}, ""),
        ({"conditions": [condition("Failed")]}, {}, ""),
        ({"conditions": [condition("Approved")]}, {}, "updates may not add a condition of type"),
        ({}, {"certificate": CERTIFICATE}, "updates may not modify existing certificate content"),
        ({"certificate": "YQ=="}, {}, "must contain at least one CERTIFICATE PEM block"),
    ],
)
def test_a_signer_signs_once_and_decides_nothing(
    status: Object, before: Object, expected: str
) -> None:
    found = status_refusals(REQUEST, status, before)
    assert bool(found) == bool(expected)
    assert all(expected in text for text in found)


def test_a_bundle_stays_its_signers() -> None:
    signed = {"metadata.name": "a.b:c:d", "spec.signerName": "a.b/c"}
    found = update_refusals(BUNDLE, {"spec.signerName": "a.b/d"}, signed)
    assert "field is immutable" in found[-1]


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"conditions": []}, ""),
        ({"certificateChain": "x"}, "status is immutable unless transitioning to"),
        ({"conditions": [condition("Ready")]}, 'Unsupported value: "Ready"'),
        ({"conditions": [condition("Issued")]}, "issued certificate chain must contain at least"),
        ({"conditions": [condition("Denied")]}, ""),
        ({"conditions": [condition("Denied")], "certificateChain": "x"}, "must be empty when deny"),
    ],
)
def test_a_pods_request_is_answered_once(status: Object, expected: str) -> None:
    for each in status.get("conditions", ()):
        each |= {"reason": "Because", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    found = status_refusals(POD_REQUEST, status)
    assert bool(found) == bool(expected)
    assert all(expected in text for text in found)


def test_a_pods_certificate_is_the_one_asked_for() -> None:
    status = {
        "conditions": [
            condition("Issued", reason="Because", lastTransitionTime="2026-01-01T00:00:00Z")
        ],
        "certificateChain": certificates.AUTHORITY,
        "notBefore": "2026-01-01T00:00:00Z",
        "notAfter": "2126-01-01T00:00:00Z",
        "beginRefreshAt": "2026-02-01T00:00:00Z",
    }
    [found] = status_refusals(POD_REQUEST, status)
    assert "leaf certificate lifetime must be <= spec.maxExpirationSeconds (3600)" in found
    late = {**status, "notBefore": "2026-01-02T00:00:00Z"}
    [found] = status_refusals(POD_REQUEST, late)
    assert "must be set to the NotBefore time encoded in the leaf certificate" in found


@pytest.mark.ci
@pytest.mark.parametrize(
    ("new_key", "scheme"),
    [
        (ed25519.Ed25519PrivateKey.generate, ()),
        (lambda: ec.generate_private_key(ec.SECP256R1()), (ec.ECDSA(SHA256()),)),
        (
            lambda: rsa.generate_private_key(65537, 3072),
            (padding.PSS(padding.MGF1(SHA256()), 32), SHA256()),
        ),
    ],
)
def test_a_public_key_needs_a_signature_of_the_pods_uid(new_key, scheme) -> None:
    key = new_key()
    public = key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)

    def refusals_of(public: bytes, signed: bytes) -> list[str]:
        changes = {
            "spec.podUID": "the-pod",
            "spec.stubPKCS10Request": None,
            "spec.pkixPublicKey": b64encode(public).decode(),
            "spec.proofOfPossession": b64encode(key.sign(signed, *scheme)).decode(),
        }
        return refusals(POD_REQUEST, changes)

    assert refusals_of(public, b"the-pod") == []
    assert "could not verify proof-of-possession" in refusals_of(public, b"another")[0]
    assert "must be a valid PKIX-serialized" in refusals_of(public[1:], b"the-pod")[0]
