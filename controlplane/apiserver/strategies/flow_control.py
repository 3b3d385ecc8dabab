"""FlowSchema and PriorityLevelConfiguration (API group flowcontrol.apiserver.k8s.io/v1).

Source: kube-apiserver's `apis/flowcontrol/validation`, texts included.
"""

import math

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, fill_fields
from podling.controlplane.apiserver.strategies.flow_control_objects import (
    MANDATORY_LEVELS,
    MANDATORY_SCHEMAS,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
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
    required_value,
    text,
    unique,
    value,
)
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill_zero, section
from podling.kube.objects.meta import Object

EXEMPT = "exempt"
MAX_PRECEDENCE = 10000
MAX_QUEUES = 10_000_000
HASH_BITS = 60
"""The number of bits in the hash that assigns flows to queues."""
VERBS = (
    "create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch",
)  # fmt: skip
SUBJECTS = {"ServiceAccount": "serviceAccount", "User": "user", "Group": "group"}
"""The field that identifies a subject, for each kind of subject."""

_STATUS = (each("conditions", required("type")), unique("conditions", "type"))


def _validate_subject(subject: Object, path: str) -> list[FieldError]:
    kind = subject.get("kind") or ""
    if kind not in SUBJECTS:
        return [FieldError.not_supported(f"{path}.kind", kind, sorted(SUBJECTS))]
    errors = []
    for other, field in SUBJECTS.items():
        where, found = f"{path}.{field}", subject.get(field)
        if other != kind and found is not None:
            detail = f"{field} is forbidden when subject kind is not '{other}'"
            errors.append(FieldError.forbidden(where, detail))
        elif other == kind and found is None:
            detail = f"{field} is required when subject kind is '{kind}'"
            errors.append(FieldError.required(where, detail))
        elif other == kind:
            errors += check(
                _ACCOUNT if kind == "ServiceAccount" else (required("name"),), found, where
            )
    return errors


_ACCOUNT = (
    required_value(
        "name", text(lambda name: [] if name == "*" else names.dns_subdomain_errors(name))
    ),
    required_value(
        "namespace",
        text(names.dns_label_errors),
        detail="must specify namespace for service account",
    ),
)


def _listed(field: str, called: str, empty: str) -> Rule:
    """Return a rule that a list is not empty, and that `*` is alone in it if present."""

    def rule(obj: Object, path: str) -> list[FieldError]:
        found, where = obj.get(field) or [], f"{path}.{field}"
        if not found:
            return [FieldError.required(where, empty)]
        if len(found) == 1 or "*" not in found:
            return []
        detail = f"if '*' is present, must not specify other {called}"
        return [FieldError.invalid(where, found, detail)]

    return rule


def _validate_verbs(rule: Object, path: str) -> list[FieldError]:
    verbs = rule.get("verbs") or []
    if "*" in verbs or set(verbs) <= set(VERBS):
        return []
    return [FieldError.not_supported(f"{path}.verbs", verbs, VERBS)]


def _validate_namespaces(rule: Object, path: str) -> list[FieldError]:
    found, path = rule.get("namespaces") or [], f"{path}.namespaces"
    if not found and not rule.get("clusterScope"):
        detail = "resource rules that are not cluster scoped must supply at least one namespace"
        return [FieldError.required(path, detail)]
    if "*" in found:
        detail = "if '*' is present, must not specify other namespaces"
        return [FieldError.invalid(path, found, detail)] if len(found) > 1 else []
    return [
        FieldError.invalid(
            f"{path}[{index}]",
            namespace,
            f"each member of this list must be '*' or a DNS-1123 label; {error}",
        )
        for index, namespace in enumerate(found)
        for error in names.dns_label_errors(namespace)
    ]


def _validate_urls(rule: Object, path: str) -> list[FieldError]:
    found = rule.get("nonResourceURLs") or []
    return [
        FieldError.invalid(f"{path}.nonResourceURLs[{index}]", url, detail)
        for index, url in enumerate(found)
        if "*" not in found and (detail := _url_error(url))
    ]


def _url_error(url: str) -> str:
    if url == "/":
        return ""
    mistakes = {
        "must not be empty": not url,
        "must start with slash": not url.startswith("/"),
        "must not contain white-space": " " in url,
        "must not contain double slash": "//" in url,
        "wildcard can only do suffix matching": "*" in url.removesuffix("/*"),
    }
    return next((detail for detail, is_so in mistakes.items() if is_so), "")


_VERBS = (_listed("verbs", "verbs", "verbs must contain at least one value"), _validate_verbs)
_RULE = (
    required("subjects", "subjects must contain at least one value"),
    each("subjects", _validate_subject),
    lambda rule, path: (
        []
        if rule.get("resourceRules") or rule.get("nonResourceRules")
        else [
            FieldError.required(
                path, "at least one of resourceRules and nonResourceRules has to be non-empty"
            )
        ]
    ),
    each(
        "resourceRules",
        *_VERBS,
        _listed("apiGroups", "api groups", "resource rules must supply at least one api group"),
        _listed("resources", "resources", "resource rules must supply at least one resource"),
        _validate_namespaces,
    ),
    each(
        "nonResourceRules",
        *_VERBS,
        _listed(
            "nonResourceURLs",
            "non-resource URLs",
            "nonResourceURLs must contain at least one value",
        ),
        _validate_urls,
    ),
)


def _precedence(found: int, path: str) -> list[FieldError]:
    if found <= 0:
        return [FieldError.invalid(path, found, "must be a positive value")]
    if found > MAX_PRECEDENCE:
        return [FieldError.invalid(path, found, f"must not be greater than {MAX_PRECEDENCE}")]
    return []


class FlowSchemaStrategy(DeclaredStrategy):
    has_status = True
    status_metadata = ()
    has_generation = True
    rules = (
        under(
            "spec",
            value("matchingPrecedence", _precedence),
            under("distinguisherMethod", one_of("type", "ByNamespace", "ByUser")),
            required_value(
                "priorityLevelConfiguration.name",
                text(names.dns_subdomain_errors),
                detail="must reference a priority level",
            ),
            each("rules", *_RULE),
        ),
    )
    status_rules = _STATUS

    def default(self, obj: Object) -> None:
        fill_zero(section(obj, "spec"), "matchingPrecedence", 1000)

    def validate(self, obj: Object) -> list[FieldError]:
        errors, name, spec = super().validate(obj), meta.name(obj), obj.get("spec") or {}
        if spec.get("matchingPrecedence") == 1 and name != EXEMPT:
            detail = "only the schema named 'exempt' may have matchingPrecedence 1"
            errors.append(FieldError.invalid("spec.matchingPrecedence", 1, detail))
        if name in MANDATORY_SCHEMAS and not same(spec, MANDATORY_SCHEMAS[name]):
            detail = f"spec of '{name}' must equal the fixed value"
            errors.append(FieldError.invalid("spec", spec, detail))
        return errors


def _validate_queues(queuing: Object, path: str) -> list[FieldError]:
    queues, hand = queuing.get("queues") or 0, queuing.get("handSize") or 0
    bits = math.ceil(math.log2(queues) * hand) if queues > 0 else 0
    mistakes = (
        (
            (queuing.get("queueLengthLimit") or 0) <= 0,
            "queueLengthLimit",
            "must be positive",
        ),
        (queues <= 0, "queues", "must be positive"),
        (queues > MAX_QUEUES, "queues", f"must not be greater than {MAX_QUEUES}"),
        (hand <= 0, "handSize", "must be positive"),
        (hand > queues, "handSize", f"should not be greater than queues ({queues})"),
        (
            hand <= queues and bits > HASH_BITS,
            "handSize",
            f"required entropy bits of deckSize {queues} and handSize {hand} should not be greater "
            f"than {HASH_BITS}",
        ),
    )
    return [
        FieldError.invalid(f"{path}.{field}", queuing.get(field) or 0, detail)
        for is_wrong, field, detail in mistakes
        if is_wrong
    ]


def _validate_response(limited: Object, path: str) -> list[FieldError]:
    response, path = limited.get("limitResponse") or {}, f"{path}.limitResponse"
    errors, queuing = one_of("type", "Queue", "Reject")(response, path), response.get("queuing")
    if response.get("type") == "Reject" and queuing is not None:
        detail = "must be nil if limited.limitResponse.type is not Limited"
        errors.append(FieldError.forbidden(f"{path}.queuing", detail))
    elif response.get("type") == "Queue" and queuing is None:
        detail = "must not be empty if limited.limitResponse.type is Limited"
        errors.append(FieldError.required(f"{path}.queuing", detail))
    elif response.get("type") == "Queue" and queuing is not None:
        errors += _validate_queues(queuing, f"{path}.queuing")
    return errors


def _validate_non_negative(found: int, path: str) -> list[FieldError]:
    return [] if found >= 0 else [FieldError.invalid(path, found, "must be a non-negative integer")]


_SHARES = (
    value("nominalConcurrencyShares", _validate_non_negative),
    value("lendablePercent", between(0, 100, "must be between 0 and 100, inclusive")),
)


def _validate_type(spec: Object, path: str) -> list[FieldError]:
    kind, limited, exempt = (spec.get(field) for field in ("type", "limited", "exempt"))
    if kind == "Exempt" and limited is not None:
        detail = "must be nil if the type is not Limited"
        return [FieldError.forbidden(f"{path}.limited", detail)]
    if kind == "Limited" and exempt is not None:
        return [FieldError.forbidden(f"{path}.exempt", "must be nil if the type is Limited")]
    if kind == "Limited" and limited is None:
        detail = "must not be empty when type is Limited"
        return [FieldError.required(f"{path}.limited", detail)]
    return []


class PriorityLevelConfigurationStrategy(DeclaredStrategy):
    has_status = True
    status_metadata = ()
    has_generation = True
    rules = (
        under(
            "spec",
            one_of("type", "Exempt", "Limited"),
            _validate_type,
            under("exempt", *_SHARES),
            under(
                "limited",
                *_SHARES,
                value("borrowingLimitPercent", _validate_non_negative),
                _validate_response,
            ),
        ),
    )
    status_rules = _STATUS

    def default(self, obj: Object) -> None:
        shares = {"exempt": 0, "limited": 30}
        for field, share in shares.items():
            part = value_at(obj, f"spec.{field}")
            if part is not None:
                fill_fields(part, {"nominalConcurrencyShares": share, "lendablePercent": 0})
        queuing = value_at(obj, "spec.limited.limitResponse.queuing")
        if queuing is not None:
            for field, size in {"handSize": 8, "queues": 64, "queueLengthLimit": 50}.items():
                fill_zero(queuing, field, size)

    def validate(self, obj: Object) -> list[FieldError]:
        errors, name, spec = super().validate(obj), meta.name(obj), obj.get("spec") or {}
        if (name == EXEMPT) != (spec.get("type") == "Exempt"):
            detail = "must be 'Exempt' if and only if `name` is 'exempt'"
            errors.append(FieldError.invalid("spec.type", spec.get("type") or "", detail))
        fixed = MANDATORY_LEVELS.get(name)
        if fixed is None:
            return errors
        if name == EXEMPT:
            is_fixed = same({**spec, "exempt": None}, {**fixed, "exempt": None})
            detail = f"spec of '{name}' except the 'spec.exempt' field must equal the fixed value"
        else:
            is_fixed = same(spec, fixed)
            detail = f"spec of '{name}' must equal the fixed value"
        return errors if is_fixed else [*errors, FieldError.invalid("spec", spec, detail)]
