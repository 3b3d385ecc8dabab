"""Validation of the match rules and conditions of webhooks and admission policies.

Source: kube-apiserver's `apis/admissionregistration/validation`, texts included.
"""

from podling.controlplane.apiserver.strategies.admissionregistration.expressions import expression
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    each,
    maybe_one_of,
    required,
    selector,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    Check,
    at_most,
    choice,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.cel.admission import ANYTHING, Environment
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, items, section
from podling.kube.objects.meta import Object

OPERATIONS = ("*", "CONNECT", "CREATE", "DELETE", "UPDATE")
SCOPES = ("*", "Cluster", "Namespaced")
MAX_CONDITIONS = 64


def _wildcard_only_rule(field: str, called: str) -> Rule:
    """Return a rule that `*` must be the only entry of a list that contains it."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        found = obj.get(field) or ()
        if len(found) < 2 or "*" not in found:
            return []
        detail = f"if '*' is present, must not specify other {called}"
        return [FieldError.invalid(f"{path}.{field}", found, detail)]

    return rule


def _not_empty(found: str, path: str) -> list[FieldError]:
    return [] if found else [FieldError.required(path)]


def _validate_resources(rule: Object, path: str) -> list[FieldError]:
    found, path = rule.get("resources") or [], f"{path}.resources"
    errors, seen = [], set()
    for index, name in enumerate(found):
        resource, _, subresource = name.partition("/")
        for wildcard in (f"{resource}/*", f"*/{subresource}"):
            if subresource and wildcard in seen:
                detail = f"if '{wildcard}' is present, must not specify {name}"
                errors.append(FieldError.invalid(f"{path}[{index}]", name, detail))
        seen.add(name)
    if "*/*" in found and len(found) > 1:
        detail = "if '*/*' is present, must not specify other resources"
        errors.append(FieldError.invalid(path, found, detail))
    # Upstream looks only at the last resource without a subresource.
    if "*" in found and [name for name in found if "/" not in name][-1] != "*":
        detail = "if '*' is present, must not specify other resources without subresources"
        errors.append(FieldError.invalid(path, found, detail))
    return errors


RULE = (
    required("operations"),
    _wildcard_only_rule("operations", "operations"),
    values("operations", choice(*OPERATIONS)),
    required("apiGroups"),
    _wildcard_only_rule("apiGroups", "API groups"),
    required("apiVersions"),
    _wildcard_only_rule("apiVersions", "API versions"),
    values("apiVersions", _not_empty),
    required("resources"),
    values("resources", _not_empty),
    _validate_resources,
    maybe_one_of("scope", *SCOPES),
)
"""The validation rules for a RuleWithOperations."""

_NAMED_RULE = (
    *RULE,
    values("resourceNames", text(names.path_segment_errors)),
    unique("resourceNames"),
)

MATCH_RESOURCES = (
    maybe_one_of("matchPolicy", "Equivalent", "Exact"),
    selector("namespaceSelector"),
    selector("objectSelector"),
    each("resourceRules", *_NAMED_RULE),
    each("excludeResourceRules", *_NAMED_RULE),
)


_NAME = required_value("name", text(names.qualified_name_errors))


def default_matching(part: Object) -> None:
    """Default the matching fields of a webhook or policy: all objects, in any version."""
    fill(part, "matchPolicy", "Equivalent")
    section(part, "namespaceSelector")
    section(part, "objectSelector")
    for field in ("rules", "resourceRules", "excludeResourceRules"):
        for rule in items(part, field):
            fill(rule, "scope", "*")


def match_conditions(*, has_params: bool = False) -> Rule:
    """Return the rule for `matchConditions`, the CEL expressions that filter requests."""

    def condition(written: str, path: str) -> list[FieldError]:
        environment = Environment(params=ANYTHING if has_params else None, is_new=True)
        return expression(environment, ("bool",), written, path)

    rules = (
        value("matchConditions", at_most(MAX_CONDITIONS)),
        each("matchConditions", *written("expression", condition), _NAME),
        unique("matchConditions", "name"),
    )
    return lambda obj, path: check(rules, obj, path)


def written(field: str, check_expression: Check, detail: str = "") -> tuple[Rule, Rule]:
    """Return the rules that a field holds a non-blank expression that passes `check_expression`."""

    def is_there(obj: Object, path: str) -> list[FieldError]:
        is_blank = not (obj.get(field) or "").strip()
        return [FieldError.required(f"{path}.{field}", detail)] if is_blank else []

    def is_right(found: str, path: str) -> list[FieldError]:
        return check_expression(found, path) if found.strip() else []

    return is_there, value(field, is_right)
