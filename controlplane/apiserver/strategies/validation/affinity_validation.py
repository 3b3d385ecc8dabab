"""Validation of a pod's scheduling constraints: node affinity, pod affinity and topology spread.

Source: kube-apiserver's `validateAffinity` and `validateTopologySpreadConstraints`, texts included.
`Gt` and `Lt` take any one value, as there: a value that is no number matches no node.
"""

from collections import Counter
from collections.abc import Iterable

from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.rules import recent
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
WHEN_UNSATISFIABLE = ("DoNotSchedule", "ScheduleAnyway")
INCLUSION_POLICIES = ("Honor", "Ignore")

_NOT_POSITIVE = "must be greater than zero"
_WEIGHT = "must be in the range 1-100"
_NO_SELECTOR = "must not be specified when labelSelector is not set"
_TWICE = "exists in both matchLabelKeys and labelSelector"


def validate_affinity(affinity: Object, path: str) -> list[FieldError]:
    """Validate a core/v1 Affinity."""
    errors = _validate_node_affinity(affinity.get("nodeAffinity") or {}, f"{path}.nodeAffinity")
    for field in ("podAffinity", "podAntiAffinity"):
        rules = affinity.get(field) or {}
        for index, term in enumerate(rules.get(REQUIRED) or ()):
            errors += _validate_pod_term(term, f"{path}.{field}.{REQUIRED}[{index}]")
        for index, wish in enumerate(rules.get(PREFERRED) or ()):
            where = f"{path}.{field}.{PREFERRED}[{index}]"
            errors += _validate_weight(wish, where)
            term = wish.get("podAffinityTerm") or {}
            errors += _validate_pod_term(term, f"{where}.podAffinityTerm")
    return errors


def _validate_weight(wish: Object, path: str) -> list[FieldError]:
    weight = wish.get("weight") or 0
    return [] if 1 <= weight <= 100 else [FieldError.invalid(f"{path}.weight", weight, _WEIGHT)]


def _validate_node_affinity(rules: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if rules.get(REQUIRED) is not None:
        errors += validate_node_selector(rules[REQUIRED], f"{path}.{REQUIRED}")
    for index, wish in enumerate(rules.get(PREFERRED) or ()):
        where = f"{path}.{PREFERRED}[{index}]"
        errors += _validate_weight(wish, where)
        preference = wish.get("preference") or {}
        errors += _validate_node_term(preference, f"{where}.preference", any_values=True)
    return errors


def validate_node_selector(selector: Object, path: str) -> list[FieldError]:
    """Validate a core/v1 NodeSelector."""
    terms, path = selector.get("nodeSelectorTerms") or (), f"{path}.nodeSelectorTerms"
    if not terms:
        return [FieldError.required(path, "must have at least one node selector term")]
    return [
        error
        for index, term in enumerate(terms)
        for error in _validate_node_term(term, f"{path}[{index}]", any_values=False)
    ]


def _validate_node_term(term: Object, path: str, *, any_values: bool) -> list[FieldError]:
    """Validate a NodeSelectorTerm; `any_values` also accepts values that no label could have."""
    errors: list[FieldError] = []
    for index, expression in enumerate(term.get("matchExpressions") or ()):
        where = f"{path}.matchExpressions[{index}]"
        if expression.get("operator") in ("Gt", "Lt"):
            if len(expression.get("values") or ()) != 1:
                text = "must be specified single value when `operator` is 'Lt' or 'Gt'"
                errors.append(FieldError.required(f"{where}.values", text))
        else:
            errors += values_validation.selector_operator(expression, where)
        errors += values_validation.qualified_name(expression.get("key") or "", f"{where}.key")
        if not any_values:
            errors += values_validation.selector_values(expression, where)
    for index, expression in enumerate(term.get("matchFields") or ()):
        errors += _validate_field(expression, f"{path}.matchFields[{index}]")
    return errors


def _validate_field(expression: Object, path: str) -> list[FieldError]:
    """Validate a `matchFields` requirement, which may select only by the node's name."""
    key, values = expression.get("key") or "", expression.get("values") or ()
    operator, errors = expression.get("operator") or "", []
    if operator not in ("In", "NotIn"):
        text = "not a valid selector operator"
        errors.append(FieldError.invalid(f"{path}.operator", operator, text))
    elif len(values) != 1:
        text = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
        errors.append(FieldError.required(f"{path}.values", text))
    if key != "metadata.name":
        text = "not a valid field selector key"
        return [*errors, FieldError.invalid(f"{path}.key", key, text)]
    for index, value in enumerate(values):
        texts = names.dns_subdomain_errors(value)
        errors += [FieldError.invalid(f"{path}.values[{index}]", value, text) for text in texts]
    return errors


def _validate_pod_term(term: Object, path: str) -> list[FieldError]:
    """Validate a core/v1 PodAffinityTerm."""
    errors: list[FieldError] = []
    for field in ("labelSelector", "namespaceSelector"):
        errors += values_validation.label_selector(term.get(field) or {}, f"{path}.{field}")
    for namespace in term.get("namespaces") or ():
        errors += values_validation.dns_label(namespace, f"{path}.namespace")
    errors += _validate_label_keys(term, path)
    key = term.get("topologyKey") or ""
    if not key:
        errors.append(FieldError.required(f"{path}.topologyKey", "can not be empty"))
    return errors + values_validation.qualified_name(key, f"{path}.topologyKey")


def _validate_label_keys(term: Object, path: str) -> list[FieldError]:
    matching, differing = term.get("matchLabelKeys") or (), term.get("mismatchLabelKeys") or ()
    selector, errors = term.get("labelSelector"), []
    for field, keys in (("matchLabelKeys", matching), ("mismatchLabelKeys", differing)):
        if keys and selector is None:
            errors.append(FieldError.forbidden(f"{path}.{field}", _NO_SELECTOR))
        elif selector is not None:
            for index, key in enumerate(keys):
                errors += values_validation.qualified_name(key, f"{path}.{field}[{index}]")
    selected = _selected_keys(selector)
    for index, key in enumerate(matching):
        if selected[key] > 1:  # Once is what `merge_label_keys` adds.
            errors.append(FieldError.invalid(f"{path}[{index}]", key, _TWICE))
        if key in differing:
            text = "exists in both matchLabelKeys and mismatchLabelKeys"
            errors.append(FieldError.invalid(f"{path}.matchLabelKeys[{index}]", key, text))
    return errors


def _selected_keys(selector: Object | None) -> Counter[str]:
    """Count how often each label key occurs in a meta/v1 LabelSelector."""
    keys = [one.get("key") for one in (selector or {}).get("matchExpressions") or ()]
    return Counter([*((selector or {}).get("matchLabels") or ()), *keys])


def validate_spreading(constraints: Iterable[Object], path: str) -> list[FieldError]:
    """Validate the `topologySpreadConstraints` of a pod."""
    errors: list[FieldError] = []
    kinds = [(one.get("topologyKey") or "", one.get("whenUnsatisfiable")) for one in constraints]
    last = {kind: index for index, kind in enumerate(kinds)}
    for index, constraint in enumerate(constraints):
        where = f"{path}[{index}]"
        errors += _validate_constraint(constraint, where)
        if last[kinds[index]] > index:
            key, action = kinds[index]
            pair = f"{where}.{{topologyKey, whenUnsatisfiable}}"
            errors.append(FieldError.duplicate(pair, f"{{{key}, {action}}}"))
    return errors


def _validate_constraint(constraint: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    action, least = constraint.get("whenUnsatisfiable") or "", constraint.get("minDomains")
    for field, count in (("maxSkew", constraint.get("maxSkew") or 0), ("minDomains", least)):
        if count is not None and count <= 0:
            errors.append(FieldError.invalid(f"{path}.{field}", count, _NOT_POSITIVE))
    if not constraint.get("topologyKey"):
        errors.append(FieldError.required(f"{path}.topologyKey", "can not be empty"))
    if action not in WHEN_UNSATISFIABLE:
        where = f"{path}.whenUnsatisfiable"
        errors.append(FieldError.not_supported(where, action, WHEN_UNSATISFIABLE))
    if least is not None and action != "DoNotSchedule":
        text = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
        errors.append(FieldError.invalid(f"{path}.minDomains", least, text))
    for field in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
        errors += recent(
            values_validation.maybe_one_of(constraint, field, INCLUSION_POLICIES, path)
        )
    errors += _validate_label_keys(constraint, path)
    selector = constraint.get("labelSelector") or {}
    return errors + values_validation.label_selector(selector, f"{path}.labelSelector")
