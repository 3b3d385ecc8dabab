"""Annotations that admission adds to the audit event of the request being served."""

from contextvars import ContextVar

DECISION, REASON = "authorization.k8s.io/decision", "authorization.k8s.io/reason"

# The annotations of the current request, or None if it is not audited.
current: ContextVar[dict[str, str] | None] = ContextVar("audit_annotations", default=None)


class WithBodies(dict[str, str]):
    """The annotations of a request that is audited at the level Request or above."""


def annotate(key: str, value: str) -> None:
    """Add an annotation to the current request's audit event. A key keeps its first value."""
    annotations = current.get()
    if annotations is not None:
        annotations.setdefault(key, value)


def annotate_body(key: str, value: str) -> None:
    """Like `annotate`, for a value that shows part of the object, which may be a Secret."""
    if isinstance(current.get(), WithBodies):
        annotate(key, value)
