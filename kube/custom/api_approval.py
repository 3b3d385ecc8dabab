"""Checks the approval annotation that CRDs in `k8s.io` and `kubernetes.io` groups must have.

Source: KEP 1111, and the annotation `api-approved.kubernetes.io`.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from podling.kube.custom import formats
from podling.kube.objects import conditions, meta
from podling.kube.objects.field_errors import FieldError

ANNOTATION = "api-approved.kubernetes.io"
CONDITION = "KubernetesAPIApprovalPolicyConformant"
_PAGE = "https://github.com/kubernetes/enhancements/pull/1111"


class Approval(NamedTuple):
    """The state of a CRD's `api-approved.kubernetes.io` annotation, as its condition reports it."""

    status: str
    reason: str
    message: str


def is_protected(group: str) -> bool:
    return f".{group}".endswith((".k8s.io", ".kubernetes.io"))


def approval(definition: Mapping[str, Any]) -> Approval:
    """Return the approval state of a CRD in a protected group."""
    text = meta.annotations(definition).get(ANNOTATION) or ""
    wanted = f'protected groups must have approval annotation "{ANNOTATION}"'
    if not text:
        return Approval(conditions.FALSE, "MissingAnnotation", f"{wanted}, see {_PAGE}")
    if text.startswith("unapproved"):
        return Approval(conditions.FALSE, "UnapprovedAnnotation", f'not approved: "{text}"')
    is_uri = formats.find("string", "uri")
    if "://" in text and is_uri is not None and is_uri(text):
        return Approval(conditions.TRUE, "ApprovedAnnotation", f"approved in {text}")
    hint = f'with either a URL or a reason starting with "unapproved", see {_PAGE}'
    return Approval(conditions.FALSE, "InvalidAnnotation", f"{wanted} {hint}")


def violations(definition: Mapping[str, Any], old: Mapping[str, Any] | None) -> list[FieldError]:
    """Return the errors in a CRD's approval annotation. An update that keeps its state is
    accepted.
    """
    if not is_protected(definition["spec"].get("group") or ""):
        return []
    now = approval(definition)
    if old is not None and approval(old).reason == now.reason:
        return []
    field = f"metadata.annotations[{ANNOTATION}]"
    if now.reason == "MissingAnnotation":
        return [FieldError.required(field, now.message)]
    if now.reason == "InvalidAnnotation":
        value = meta.annotations(definition).get(ANNOTATION)
        return [FieldError.invalid(field, value, now.message)]
    return []
