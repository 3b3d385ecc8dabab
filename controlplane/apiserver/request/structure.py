"""Checks that a request body has the structure of its kind. Pure.

A value of the wrong type gets a 400 response, and a missing required field a 422. Unknown and
duplicate fields are rejected with 400, dropped with a warning, or dropped silently, depending on
`fieldValidation`. Source: the section "Field validation" of the Kubernetes document "Kubernetes API
concepts".
"""

from collections.abc import Callable

from podling.controlplane.apiserver.request import field_validation
from podling.controlplane.apiserver.request.field_validation import Source
from podling.controlplane.apiserver.request.options import IGNORE, STRICT
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings

SHOWN_MAX = 1000
"""The most bytes of a patch that an error message quotes."""


class Undecodable(errors.BadRequest):
    """A body that a typed decoder refuses."""

    def __init__(self, kind: Kind, detail: str) -> None:
        self.detail = detail
        super().__init__(
            f'{kind.kind} in version "{kind.version}" cannot be handled as a {kind.kind}: {detail}'
        )

    def of_patch(self, patch: bytes) -> errors.Invalid:
        """Return the error for a patch that can be read, but whose result is this body."""
        wrong = FieldError.invalid("patch", patch[:SHOWN_MAX].decode(errors="replace"), self.detail)
        return errors.Invalid(kind=None, name="", errors=[wrong])


class Incomplete(errors.Invalid):
    """A body that lacks a required field, or has a value outside an enumeration."""

    def __init__(self, kind: Kind, name: str, wrong: list[FieldError], warnings: list[str]) -> None:
        super().__init__(kind=kind, name=name, errors=wrong)
        self.wrong = wrong
        self.warnings = warnings


#: Normalizes an object in place to its stored form, and returns the problems found.
Check = Callable[[Object], Findings]


def accept(
    kind: Kind,
    check: Check,
    obj: Object,
    *,
    validation: str,
    source: Source,
    partial: bool = False,
    stored: Callable[[], Object] | None = None,
    emptied: list[str] | None = None,
) -> list[str]:
    """Check `obj`, normalize it in place, and return the warnings for the client.

    `check` knows the structure of the kind, or of a subresource's body. A `partial` object is an
    apply configuration: required fields may be missing, and unknown fields that its own check
    allows are pruned with a warning. `stored` returns a copy of the object being replaced; errors
    that it has too are accepted. `emptied` receives the paths of the empty collections that were
    removed. Raises errors.BadRequest or Incomplete.
    """
    findings = check(obj)
    if emptied is not None:
        emptied[:] = findings.emptied
    if not (findings.errors or findings.unknown or findings.dropped or source.flaws):
        return []
    if stored is not None:
        findings.excuse(check(stored()))
    if wrong_types := findings.type_errors:
        first = wrong_types[0]
        is_whole = first.message.startswith("json: ")  # it names the field itself
        raise Undecodable(kind, first.message if is_whole else str(first))
    if validation == STRICT and partial and source.flaws:
        reason = field_validation.yaml_error(source)
        raise errors.BadRequest(
            f"error strict decoding YAML: error converting YAML to JSON: {reason}"
        )
    complaints = [] if validation == IGNORE else field_validation.complaints(findings, source)
    if validation == STRICT and complaints and not partial:
        raise Undecodable(kind, field_validation.strict_error(findings, source))
    warnings = [*findings.dropped, *complaints]
    if findings.errors and not partial:
        raise Incomplete(kind, meta.name(obj), findings.errors, warnings)
    return warnings


def ignoring_spec(check: Check, obj: Object) -> Findings:
    """Run `check` for a status write, dropping an invalid spec, since the stored one is kept.

    Typed clients send the zero value of a spec along with a status.
    """
    findings = check(obj)
    others = [error for error in findings.errors if error.field.partition(".")[0] != "spec"]
    if len(others) < len(findings.errors) and not findings.type_errors:
        findings.errors = others
        obj["spec"] = {}
    return findings
