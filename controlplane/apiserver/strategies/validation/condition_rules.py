"""Validation of meta/v1 Conditions, which newer kinds have in their status."""

import re

from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    each,
    not_negative,
    one_of,
    required,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    longest,
    required_value,
    text,
    unique,
    value,
)
from podling.kube.objects import names

_REASON = re.compile("[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?")
_REASON_TEXT = (
    "a condition reason must start with alphabetic character, optionally followed by a string of "
    "alphanumeric characters or '_,:', and must end with an alphanumeric character or '_' "
    "(e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', "
    f"regex used for validation is '{_REASON.pattern}')"
)


def reason_errors(reason: str) -> list[str]:
    return [] if _REASON.fullmatch(reason) else [_REASON_TEXT]


def conditions(field: str) -> Rule:
    """Return the rule for a list of meta/v1 Conditions, with at most one of each type."""
    rules = (
        each(
            field,
            required_value("type", text(names.qualified_name_errors)),
            one_of("status", "False", "True", "Unknown"),
            not_negative("observedGeneration"),
            required("lastTransitionTime"),
            required_value("reason", text(reason_errors), longest(1024)),
            value("message", longest(32768)),
        ),
        unique(field, "type", at_key=False),
    )
    return lambda obj, path: check(rules, obj, path)
