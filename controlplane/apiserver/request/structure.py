"""Checks that a request body has the structure of its kind. Pure.

A value of the wrong type gets a 400 response, and a missing required field a 422. Unknown and
duplicate fields are rejected with 400, dropped with a warning, or dropped silently, depending on
`fieldValidation`. Source: the section "Field validation" of the Kubernetes document "Kubernetes API
concepts".
"""

from collections.abc import Callable, Sequence

from podling.controlplane.apiserver.request.options import IGNORE, STRICT
from podling.kube import schema
from podling.kube.encoding import strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings


class Undecodable(errors.BadRequest):
    """A body that a typed decoder refuses."""

    def __init__(self, kind: Kind, detail: str) -> None:
        self.detail = detail
        super().__init__(
            f'{kind.kind} in version "{kind.version}" cannot be handled as a {kind.kind}: {detail}'
        )


#: Normalizes an object in place to its stored form, and returns the problems found.
Check = Callable[[Object], Findings]


def accept(
    kind: Kind,
    check: Check,
    obj: Object,
    *,
    validation: str,
    duplicates: Sequence[str] = (),
    partial: bool = False,
    stored: Callable[[], Object] | None = None,
    emptied: list[str] | None = None,
) -> list[str]:
    """Check `obj`, normalize it in place, and return the warnings for the client.

    `check` knows the structure of the kind, or of a subresource's body. A `partial` object is an
    apply configuration: required fields may be missing, and unknown fields that its own check
    allows are pruned with a warning. `stored` returns a copy of the object being replaced; errors
    that it has too are accepted. `emptied` receives the paths of the empty collections that were
    removed. Raises Undecodable or errors.Invalid.
    """
    findings = check(obj)
    if emptied is not None:
        emptied[:] = findings.emptied
    if not (findings.errors or findings.unknown or findings.dropped or duplicates):
        return []
    if stored is not None:
        findings.excuse(check(stored()))
    if wrong_types := findings.type_errors:
        first = wrong_types[0]
        is_whole = first.message.startswith("json: ")  # it names the field itself
        raise Undecodable(kind, first.message if is_whole else str(first))
    wrong = schema.unknown_field_texts(findings)
    wrong += duplicates
    if validation == STRICT and (duplicates if partial else wrong):
        raise Undecodable(kind, strict_json.strict_error(findings.unknown, list(duplicates)))
    if findings.errors and not partial:
        raise errors.Invalid(kind=kind, name=meta.name(obj), errors=findings.errors)
    return [*findings.dropped, *(() if validation == IGNORE else wrong)]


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
