"""Preparation and validation of CertificateSigningRequests (certificates.k8s.io/v1).

Approvers write `/approval` and signers write `/status`; nothing else changes a request. Source:
kube-apiserver's `apis/certificates/validation` and `registry/certificates`, including their texts.
"""

import base64
import binascii
from typing import Any

from cryptography import x509

from podling.controlplane.apiserver.strategies.base import restore
from podling.controlplane.apiserver.strategies.certificates import pem_blocks
from podling.controlplane.apiserver.strategies.certificates.signers import signer_name
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    validate_metadata,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    one_of,
    required,
    same,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    between,
    choice,
    required_value,
    unique,
    value,
    values,
)
from podling.kube.kinds import CERTIFICATE_SIGNING_REQUEST
from podling.kube.objects import conditions, names, timestamps
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object

APPROVED, DENIED, FAILED = "Approved", "Denied", "Failed"
DECISIONS = (APPROVED, DENIED)
FINAL = (APPROVED, DENIED, FAILED)
USAGES = (
    "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign",
    "data encipherment", "decipher only", "digital signature", "email protection",
    "encipher only", "ipsec end system", "ipsec tunnel", "ipsec user", "key agreement",
    "key encipherment", "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime", "server auth",
    "signing", "timestamping",
)  # fmt: skip
CONDITIONS = "status.conditions"


def parse_request(request: str) -> x509.CertificateSigningRequest:
    """Parse `spec.request`. Raises ValueError unless it is a signed certificate request."""
    try:
        pem = base64.b64decode(request)
    except binascii.Error as error:
        raise ValueError(str(error)) from error
    blocks = list(pem_blocks.parse(pem.decode("latin-1")))
    if not blocks or blocks[0].label != "CERTIFICATE REQUEST":
        raise ValueError("PEM block type must be CERTIFICATE REQUEST")
    found = x509.load_der_x509_csr(blocks[0].content)
    if not found.is_signature_valid:
        raise ValueError("the signature does not match the public key")
    return found


def _validate_request(request: str, path: str) -> list[FieldError]:
    try:
        parse_request(request)
    except ValueError as error:
        return [FieldError.invalid(path, request, str(error))]
    return []


def _validate_condition_status(condition: Object, path: str) -> list[FieldError]:
    """Validate a condition's status, which must be True for the final condition types."""
    choices = ("True",) if condition.get("type") in FINAL else ("False", "True", "Unknown")
    return one_of("status", *choices)(condition, path)


def _validate_decisions(status: Object, path: str) -> list[FieldError]:
    given = [each_.get("type") for each_ in status.get("conditions") or ()]
    decided = [type_ for type_ in given if type_ in DECISIONS]
    if len(set(decided)) < 2:
        return []
    detail = "Approved and Denied conditions are mutually exclusive"
    return [FieldError.invalid(f"{path}.conditions", decided[-1], detail)]


_CONDITIONS = (
    each("conditions", required("type"), _validate_condition_status),
    _validate_decisions,
    unique("conditions", "type"),
)


def _of_type(request: Object, type_: str) -> list[Any]:
    found = value_at(request, CONDITIONS) or ()
    return [condition for condition in found if condition.get("type") == type_]


def _validate_final_conditions(new: Object, old: Object, *, may_decide: bool) -> list[FieldError]:
    """Check that no final condition is removed, and that only `/approval` approves or denies."""
    errors = []
    for type_ in FINAL:
        before, after = _of_type(old, type_), _of_type(new, type_)
        may_change = may_decide or type_ == FAILED
        if len(after) < len(before):
            detail = f'updates may not remove a condition of type "{type_}"'
        elif len(after) > len(before) and not may_change:
            detail = f'updates may not add a condition of type "{type_}"'
        elif not may_change and not same(after, before):
            detail = f'updates may not modify a condition of type "{type_}"'
        else:
            continue
        errors.append(FieldError.forbidden(CONDITIONS, detail))
    return errors


def _validate_certificate(new: Object, old: Object) -> list[FieldError]:
    path, before = "status.certificate", value_at(old, "status.certificate")
    certificate = value_at(new, path)
    if certificate == before:
        return []
    if before:
        detail = "updates may not modify existing certificate content"
        return [FieldError.forbidden(path, detail)]
    detail = _certificate_error(base64.b64decode(certificate).decode("latin-1"))
    return [FieldError.invalid(path, "<certificate data>", detail)] if detail else []


def _certificate_error(pem: str) -> str:
    blocks = list(pem_blocks.parse(pem))
    for block in blocks:
        if block.label != pem_blocks.CERTIFICATE:
            return f'only CERTIFICATE PEM blocks are allowed, found "{block.label}"'
        if block.has_headers:
            return "no PEM block headers are permitted"
        if pem_blocks.certificate(block) is None:
            return "x509: malformed certificate"
    return "" if blocks else "must contain at least one CERTIFICATE PEM block"


def _fill_condition_times(new: Object, old: Object, now: float) -> None:
    """Fill in `lastUpdateTime` and `lastTransitionTime` of the conditions."""
    written = timestamps.format_time(now)
    for condition in value_at(new, CONDITIONS) or ():
        condition["lastUpdateTime"] = condition.get("lastUpdateTime") or written
        if not condition.get("lastTransitionTime"):
            known = conditions.of(old, condition.get("type", "")) or {}
            is_same = known.get("status") == condition.get("status")
            since = known.get("lastTransitionTime") if is_same else None
            condition["lastTransitionTime"] = since or written


def approve(new: Object, old: Object, now: float) -> list[FieldError]:
    """Prepare a write to `/approval`, which changes only the conditions, and return its errors."""
    _fill_condition_times(new, old, now)
    given = value_at(new, CONDITIONS)
    restore(new, old, "spec")
    new["status"] = {**(old.get("status") or {})}
    restore(new["status"], {"conditions": given} if given else {}, "conditions")
    errors = check(_CONDITIONS, new["status"], "status")
    errors += validate_metadata(new, CERTIFICATE_SIGNING_REQUEST, names.path_segment_errors)
    return errors + _validate_final_conditions(new, old, may_decide=True)


class CertificateSigningRequestStrategy(DeclaredStrategy):
    has_status = True
    rules = (
        under(
            "spec",
            required_value("request", _validate_request),
            required("usages"),
            values("usages", choice(*USAGES)),
            unique("usages"),
            required_value("signerName", signer_name),
            value(
                "expirationSeconds",
                between(
                    600, 2**31, "may not specify a duration less than 600 seconds (10 minutes)"
                ),
            ),
        ),
    )
    status_rules = _CONDITIONS

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        """Record the requesting user in the spec."""
        super().prepare_create(obj, context)
        spec, user = section(obj, "spec"), context.user
        requester = {
            "username": user.name,
            "uid": user.uid,
            "groups": list(user.groups),
            "extra": {name: list(found) for name, found in user.extra.items()},
        }
        for field, found in requester.items():
            spec.pop(field, None)
            if found:
                spec[field] = found

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        restore(new, old, "spec")

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Keep the stored approval conditions, whose timestamps a signer may have altered."""
        super().prepare_status(new, old, context)
        listed = value_at(new, CONDITIONS) or []
        for type_ in DECISIONS:
            before = _of_type(old, type_)
            places = [index for index, found in enumerate(listed) if found.get("type") == type_]
            if len(places) == len(before):
                for place, condition in zip(places, before, strict=True):
                    listed[place] = condition
        _fill_condition_times(new, old, context.now)

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        return [
            *super().validate_status(new, old),
            *_validate_final_conditions(new, old, may_decide=False),
            *_validate_certificate(new, old),
        ]
