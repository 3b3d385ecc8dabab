"""Validating and mutating admission policies, and their bindings."""

import re
from functools import partial

from podling.controlplane.apiserver.strategies.admissionregistration.expressions import (
    expression,
    variable,
)
from podling.controlplane.apiserver.strategies.admissionregistration.match_rules import (
    MATCH_RESOURCES,
    default_matching,
    match_conditions,
    written,
)
from podling.controlplane.apiserver.strategies.admissionregistration.webhooks import (
    static_name_errors,
)
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.validation.condition_rules import conditions
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    each,
    maybe_one_of,
    one_of,
    required,
    selector,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    Check,
    choice,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.cel.admission import ANYTHING, Environment
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

MAX_ANNOTATIONS = 20
MUTATED = ("*", "CONNECT", "CREATE", "UPDATE")
"""The operations that a mutating policy may match."""
REASONS = ("Forbidden", "Invalid", "RequestEntityTooLarge")
ACTIONS = ("Audit", "Deny", "Warn")
PATCHES = {"JSONPatch": "jsonPatch", "ApplyConfiguration": "applyConfiguration"}

_IDENTIFIER = re.compile("[_a-zA-Z][_a-zA-Z0-9]*")
_RESERVED = frozenset(
    {
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for",
        "function", "if", "import", "let", "loop", "package", "namespace", "return", "var", "void",
        "while",
    }
)  # fmt: skip


def _version_errors(version: str) -> list[str]:
    group, _, version = version.rpartition("/")
    if "/" in group:
        return [f"unexpected GroupVersion string: {group}/{version}"]
    wrong = names.dns_subdomain_errors(group) if group else []
    return [",".join(found) for found in (wrong, names.rfc1035_label_errors(version)) if found]


def _kind_errors(kind: str) -> list[str]:
    found = ",".join(names.rfc1035_label_errors(kind.lower()))
    return [f"may have mixed case, but should otherwise match: {found}"] if found else []


def _identifier_errors(name: str) -> list[str]:
    is_one = _IDENTIFIER.fullmatch(name) and name not in _RESERVED
    return [] if is_one else ["must be a valid CEL identifier"]


_PARAM_KIND = under(
    "paramKind",
    required_value("apiVersion", text(_version_errors)),
    required_value("kind", text(_kind_errors)),
)
_CONSTRAINTS = (
    required("matchConstraints"),
    under("matchConstraints", *MATCH_RESOURCES, required("resourceRules")),
)


def _mutated_operations(field: str) -> Rule:
    def rule(spec: Object, path: str) -> list[FieldError]:
        return [
            FieldError.not_supported(f"{path}.{field}.resourceRules.operations", found, MUTATED)
            for match in value_at(spec, f"{field}.resourceRules") or ()
            for found in match.get("operations") or ()
            if found not in MUTATED
        ]

    return rule


def _one_line(message: str, path: str) -> list[FieldError]:
    if not message.strip():
        return [FieldError.invalid(path, message, "must be non-empty if specified")]
    if "\n" in message.strip() or "\r" in message.strip():
        return [FieldError.invalid(path, message, "must not contain line breaks")]
    return []


def _validate_expressions(spec: Object, path: str) -> list[FieldError]:
    """Validate a policy's CEL expressions, which may use its parameters and variables."""
    has_params = spec.get("paramKind") is not None
    environment = Environment(
        params=ANYTHING if has_params else None, mutates="mutations" in spec, is_new=True
    )

    def evaluating_to(*results: str, with_authorizer: bool = True) -> Check:
        return partial(expression, environment, results, with_authorizer=with_authorizer)

    def defined(item: Object, where: str) -> list[FieldError]:
        define = partial(variable, environment, item.get("name") or "")
        return check(written("expression", define, "expression is not specified"), item, where)

    rules = (
        match_conditions(has_params=has_params),
        each(
            "variables",
            required_value("name", text(_identifier_errors), detail="name is not specified"),
            defined,
        ),
        each(
            "validations",
            *written("expression", evaluating_to("bool"), "expression is not specified"),
            value("message", _one_line),
            value("messageExpression", evaluating_to("string", with_authorizer=False)),
            maybe_one_of("reason", *REASONS),
        ),
        each(
            "auditAnnotations",
            *written(
                "valueExpression",
                evaluating_to("string", "null"),
                "valueExpression is not specified",
            ),
        ),
        each("mutations", partial(_validate_mutation, evaluating_to())),
    )
    return check(rules, spec, path)


def _require_validations_or_annotations(spec: Object, path: str) -> list[FieldError]:
    if spec.get("validations") or spec.get("auditAnnotations"):
        return []
    detail = "validations or auditAnnotations must contain at least one item"
    fields = ("validations", "auditAnnotations")
    return [FieldError.required(f"{path}.{field}", detail) for field in fields]


class _PolicyStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_generation = True
    defaults = Defaults({"spec.failurePolicy": "Fail"})

    def default(self, obj: Object) -> None:
        super().default(obj)
        constraints = value_at(obj, "spec.matchConstraints")
        if constraints is not None:
            default_matching(constraints)


class ValidatingAdmissionPolicyStrategy(_PolicyStrategy):
    has_status = True
    status_metadata = ()
    rules = (
        value("metadata.name", text(static_name_errors)),
        under(
            "spec",
            maybe_one_of("failurePolicy", "Fail", "Ignore"),
            _PARAM_KIND,
            *_CONSTRAINTS,
            _require_validations_or_annotations,
            _validate_expressions,
            unique("auditAnnotations", "key"),
        ),
    )
    status_rules = (
        conditions("conditions"),
        each("typeChecking.expressionWarnings", required("fieldRef"), required("warning")),
    )

    def validate(self, obj: Object) -> list[FieldError]:
        """Also validate the audit annotations, whose keys are prefixed with the policy's name."""
        errors, path = super().validate(obj), "spec.auditAnnotations"
        annotations = value_at(obj, path) or ()
        if len(annotations) > MAX_ANNOTATIONS:
            detail = f"must not have more than {MAX_ANNOTATIONS} auditAnnotations"
            errors.append(FieldError.invalid(path, annotations, detail))
        for index, annotation in enumerate(annotations):
            key = f"{meta.name(obj)}/{annotation.get('key') or ''}"
            errors += text(names.qualified_name_errors)(key, f"{path}[{index}].key")
        return errors


def _validate_mutation(compiles: Check, mutation: Object, path: str) -> list[FieldError]:
    errors, kind = one_of("patchType", *PATCHES)(mutation, path), mutation.get("patchType")
    for type_, field in PATCHES.items():
        where, found = f"{path}.{field}", mutation.get(field)
        if kind == type_ and found is None:
            errors.append(FieldError.required(where, f"must be specified when patchType is {kind}"))
        elif kind == type_:
            errors += check(written("expression", compiles), found, where)
        elif kind in PATCHES and found is not None:
            detail = f"must not be specified when patchType is {kind}"
            errors.append(FieldError.invalid(where, f"{{{field}}}", detail))
    return errors


class MutatingAdmissionPolicyStrategy(_PolicyStrategy):
    rules = (
        value("metadata.name", text(static_name_errors)),
        under(
            "spec",
            maybe_one_of("failurePolicy", "Fail", "Ignore"),
            _PARAM_KIND,
            *_CONSTRAINTS,
            _mutated_operations("matchConstraints"),
            _validate_expressions,
            required("mutations", "mutations must contain at least one item"),
            one_of("reinvocationPolicy", "IfNeeded", "Never"),
        ),
    )


def _validate_param_ref(reference: Object, path: str) -> list[FieldError]:
    name, chosen = reference.get("name"), reference.get("selector") is not None
    if not name and not chosen:
        return [FieldError.required(path, "one of name or selector must be specified")]
    if not (name and chosen):
        return []
    detail = "name and selector are mutually exclusive"
    return [FieldError.forbidden(f"{path}.{field}", detail) for field in ("name", "selector")]


_BINDING = (
    required_value("policyName", text(names.dns_subdomain_errors)),
    under(
        "paramRef",
        value("name", text(names.path_segment_errors)),
        selector("selector"),
        _validate_param_ref,
        one_of("parameterNotFoundAction", "Deny", "Allow"),
    ),
    under("matchResources", *MATCH_RESOURCES),
)


def _validate_actions(spec: Object, path: str) -> list[FieldError]:
    actions, path = spec.get("validationActions") or [], f"{path}.validationActions"
    if not actions:
        return [FieldError.required(path, "at least one validation action is required")]
    if not {"Deny", "Warn"} <= set(actions):
        return []
    detail = (
        "must not contain both Deny and Warn (repeating the same validation failure information "
        "in the API response and headers serves no purpose)"
    )
    return [FieldError.invalid(path, actions, detail)]


class _BindingStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_generation = True

    def default(self, obj: Object) -> None:
        matched = value_at(obj, "spec.matchResources")
        if matched is not None:
            default_matching(matched)


class ValidatingAdmissionPolicyBindingStrategy(_BindingStrategy):
    rules = (
        value("metadata.name", text(static_name_errors)),
        under(
            "spec",
            *_BINDING,
            _validate_actions,
            values("validationActions", choice(*ACTIONS)),
            unique("validationActions"),
        ),
    )


class MutatingAdmissionPolicyBindingStrategy(_BindingStrategy):
    rules = (
        value("metadata.name", text(static_name_errors)),
        under("spec", *_BINDING, _mutated_operations("matchResources")),
    )
