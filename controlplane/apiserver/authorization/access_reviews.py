"""The reviews of `authorization.k8s.io` and `authentication.k8s.io`: may they, and who am I.

Each function takes the review as the client sent it and returns its status. Nothing is stored.
Source: the API reference of `SubjectAccessReview` and its kin; texts as kube-apiserver 1.37 sends
them.
"""

from collections.abc import Mapping
from typing import Any

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import Attributes, Authorizer
from podling.controlplane.apiserver.authorization.rbac import RbacIndex, aggregate
from podling.controlplane.apiserver.users import User
from podling.kube.objects import errors, field_selectors, label_selectors, meta
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.field_selectors import FieldRequirement, FieldSelector
from podling.kube.objects.meta import Object

_ONE_OF = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
_FIELD_OPERATORS = {"In": field_selectors.EQUALS, "NotIn": field_selectors.NOT_EQUALS}


def subject_access(review: Object, authorizer: Authorizer) -> Object:
    """May this user? Raises errors.Invalid."""
    _require("SubjectAccessReview", review, _subject_errors(review))
    return _decide(review, _subject(review), authorizer)


def local_subject_access(review: Object, namespace: str, authorizer: Authorizer) -> Object:
    """May this user, in the namespace of the URL? Raises errors.BadRequest or errors.Invalid."""
    if meta.namespace(review) not in ("", namespace):
        raise errors.BadRequest(
            f"spec.resourceAttributes.namespace must match namespace: {namespace}"
        )
    found = _subject_errors(review)
    spec = review.get("spec") or {}
    resource = spec.get("resourceAttributes")
    if resource is not None and (resource.get("namespace") or "") != namespace:
        found.append(
            FieldError.invalid(
                "spec.resourceAttributes.namespace",
                resource.get("namespace") or "",
                "must match metadata.namespace",
            )
        )
    if (path := spec.get("nonResourceAttributes")) is not None:
        found.append(
            FieldError.invalid(
                "spec.nonResourceAttributes", path, "disallowed on this kind of request"
            )
        )
    _require("LocalSubjectAccessReview", review, found)
    return _decide(review, _subject(review), authorizer)


def self_subject_access(review: Object, user: User, authorizer: Authorizer) -> Object:
    """May I? Raises errors.Invalid."""
    spec = review.get("spec") or {}
    _require("SelfSubjectAccessReview", review, _union_errors(spec) + _selector_errors(spec))
    return _decide(review, user, authorizer)


def self_subject_rules(review: Object, user: User, index: RbacIndex) -> Object:
    """What may I do in a namespace? Raises errors.BadRequest.

    What a node may read follows from its pods, so its list is incomplete, and says so.
    """
    namespace = (review.get("spec") or {}).get("namespace")
    if not namespace:
        raise errors.BadRequest("no namespace on request")
    rules, problems = index.rules_for(user, namespace)
    is_node = users.NODES in user.groups
    if is_node:
        problems.insert(0, "node authorizer does not support user rule resolution")
    listed = [rule.to_object() for rule in rules]
    status: Object = {
        "resourceRules": [rule for rule in listed if "resources" in rule],
        "nonResourceRules": [rule for rule in listed if "nonResourceURLs" in rule],
        "incomplete": is_node,
    }
    return {**status, "evaluationError": aggregate(problems)} if problems else status


def self_subject(user: User) -> Object:
    """Who am I?"""
    info: Object = {"username": user.name}
    if user.uid:
        info["uid"] = user.uid
    if user.groups:
        info["groups"] = list(user.groups)
    if user.extra:
        info["extra"] = {key: list(values) for key, values in user.extra.items()}
    return {"userInfo": info}


def _decide(review: Object, user: User, authorizer: Authorizer) -> Object:
    attributes, problems = _attributes(review["spec"], user)
    decision = authorizer.authorize(attributes)
    status: Object = {"allowed": decision.allowed}
    if decision.reason:
        status["reason"] = decision.reason
    if problems:
        status["evaluationError"] = "; ".join(problems)
    return status


def _subject(review: Object) -> User:
    spec = review["spec"]
    return User(
        spec.get("user") or "",
        tuple(spec.get("groups") or ()),
        spec.get("uid") or "",
        {key: tuple(values or ()) for key, values in (spec.get("extra") or {}).items()},
    )


def _attributes(spec: Mapping[str, Any], user: User) -> tuple[Attributes, list[str]]:
    """The attributes to authorise, and which of them are invalid.

    A selector only narrows a request, so leaving a part of it out never allows too much.
    """
    requested = spec.get("resourceAttributes")
    if requested is None:
        path = spec["nonResourceAttributes"]
        return Attributes(user, path.get("verb") or "", path.get("path") or ""), []
    selector, problems = _field_selector(requested.get("fieldSelector") or {})
    if not _is_label_selector(requested.get("labelSelector") or {}):
        problems.append("spec.resourceAttributes.labelSelector ignored due to parse error")
    attributes = Attributes(
        user,
        requested.get("verb") or "",
        is_resource=True,
        group=requested.get("group") or "",
        resource=requested.get("resource") or "",
        subresource=requested.get("subresource") or "",
        namespace=requested.get("namespace") or "",
        name=requested.get("name") or "",
        field_selector=selector,
    )
    return attributes, problems


def _field_selector(given: Mapping[str, Any]) -> tuple[FieldSelector, list[str]]:
    ignored = "spec.resourceAttributes.fieldSelector ignored due to parse error"
    if raw := given.get("rawSelector"):
        try:
            return field_selectors.parse(raw), []
        except ValueError:
            return field_selectors.EVERYTHING, [ignored]
    understood: list[FieldRequirement] = []
    requirements = given.get("requirements") or ()
    for requirement in requirements:
        operator = _FIELD_OPERATORS.get(requirement.get("operator"))
        values = requirement.get("values") or []
        if operator is not None and len(values) == 1:
            understood.append(FieldRequirement(requirement.get("key") or "", operator, values[0]))
    if len(understood) == len(requirements):
        return FieldSelector(tuple(understood)), []
    partly = ignored.replace("ignored", "partially ignored") if understood else ignored
    return FieldSelector(tuple(understood)), [partly]


def _is_label_selector(given: Mapping[str, Any]) -> bool:
    """No authoriser here looks at labels, but invalid ones are still reported."""
    try:
        label_selectors.parse(given.get("rawSelector") or "")
        label_selectors.from_object({"matchExpressions": given.get("requirements") or ()})
    except ValueError:
        return False
    return True


def _subject_errors(review: Object) -> list[FieldError]:
    spec = review.get("spec") or {}
    found = _union_errors(spec)
    if not spec.get("user") and not spec.get("groups"):
        found.append(
            FieldError.invalid("spec.user", "", "at least one of user or group must be specified")
        )
    return found + _selector_errors(spec)


def _union_errors(spec: Mapping[str, Any]) -> list[FieldError]:
    path = spec.get("nonResourceAttributes")
    if (spec.get("resourceAttributes") is None) != (path is None):
        return []
    return [FieldError.invalid("spec", path, _ONE_OF)]


def _selector_errors(spec: Mapping[str, Any]) -> list[FieldError]:
    found: list[FieldError] = []
    for field in ("fieldSelector", "labelSelector"):
        selector = (spec.get("resourceAttributes") or {}).get(field)
        if selector is None:
            continue
        place = f"spec.resourceAttributes.{field}"
        raw, requirements = selector.get("rawSelector"), selector.get("requirements")
        if raw and requirements:
            detail = "may not specified at the same time as requirements"
            found.append(FieldError.invalid(f"{place}.rawSelector", raw, detail))
        if not raw and not requirements:
            detail = f"when {place} is specified, requirements or rawSelector is required"
            found.append(FieldError.required(f"{place}.requirements", detail))
    return found


def _require(kind: str, review: Object, found: list[FieldError]) -> None:
    """Raises errors.Invalid if anything was found, or if the review has metadata of its own."""
    metadata = dict(meta.metadata(review))
    for field in ("managedFields", "creationTimestamp"):
        metadata.pop(field, None)
    allowed = {"namespace"} if kind == "LocalSubjectAccessReview" else set[str]()
    if {name for name, value in metadata.items() if value} - allowed:
        exception = " except for namespace" if allowed else ""
        found.append(FieldError.invalid("metadata", metadata, f"must be empty{exception}"))
    if found:
        kind_name = f"{kind}.authorization.k8s.io"
        raise errors.Invalid(kind=None, name="", errors=found, kind_name=kind_name)
