"""Defaults of roles and bindings, and what is wrong with one; metadata is not looked at.

Source: the types of `rbac/v1`; texts as kube-apiserver 1.37 sends them.
"""

from collections.abc import Iterator

from podling.controlplane.apiserver.authorization.rbac import GROUP
from podling.kube.objects import label_selectors, meta, names
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.meta import Object


def default_binding(binding: Object) -> None:
    """Fill in the API groups that a writer may leave out."""
    ref = binding.get("roleRef")
    if ref is not None and not ref.get("apiGroup"):
        ref["apiGroup"] = GROUP
    for subject in binding.get("subjects") or ():
        if subject.get("kind") in ("User", "Group") and not subject.get("apiGroup"):
            subject["apiGroup"] = GROUP


def role_errors(role: Object) -> list[FieldError]:
    """Of a Role or ClusterRole."""
    found = [
        error
        for index, rule in enumerate(role.get("rules") or ())
        for error in _rule_errors(rule, f"rules[{index}]", bool(meta.namespace(role)))
    ]
    aggregation = role.get("aggregationRule")
    if aggregation is None:
        return found
    place = "aggregationRule.clusterRoleSelectors"
    selectors = aggregation.get("clusterRoleSelectors") or ()
    if not selectors:
        detail = "at least one clusterRoleSelector required if aggregationRule is non-nil"
        found.append(FieldError.required(place, detail))
    for index, selector in enumerate(selectors):
        try:
            label_selectors.from_object(selector)
        except label_selectors.SelectorError:
            detail = "invalid label selector."
            found.append(FieldError.invalid(f"{place}[{index}]", selector, detail))
    return found


def binding_errors(binding: Object) -> list[FieldError]:
    """Of a RoleBinding or ClusterRoleBinding."""
    namespaced = bool(meta.namespace(binding))
    found = list(_ref_errors(binding.get("roleRef") or {}, namespaced))
    for index, subject in enumerate(binding.get("subjects") or ()):
        found += _subject_errors(subject, f"subjects[{index}]", namespaced)
    return found


def _rule_errors(rule: Object, place: str, namespaced: bool) -> Iterator[FieldError]:
    if not rule.get("verbs"):
        yield FieldError.required(f"{place}.verbs", "verbs must contain at least one value")
    if urls := rule.get("nonResourceURLs"):
        field = f"{place}.nonResourceURLs"
        if namespaced:
            detail = "namespaced rules cannot apply to non-resource URLs"
            yield FieldError.invalid(field, urls, detail)
        if any(rule.get(other) for other in ("apiGroups", "resources", "resourceNames")):
            detail = "rules cannot apply to both regular resources and non-resource URLs"
            yield FieldError.invalid(field, urls, detail)
        return
    if not rule.get("apiGroups"):
        detail = "resource rules must supply at least one api group"
        yield FieldError.required(f"{place}.apiGroups", detail)
    if not rule.get("resources"):
        detail = "resource rules must supply at least one resource"
        yield FieldError.required(f"{place}.resources", detail)


def _ref_errors(ref: Object, namespaced: bool) -> Iterator[FieldError]:
    kinds = ("Role", "ClusterRole") if namespaced else ("ClusterRole",)
    name = ref.get("name") or ""
    if ref.get("apiGroup") != GROUP:
        yield FieldError.not_supported("roleRef.apiGroup", ref.get("apiGroup") or "", (GROUP,))
    if ref.get("kind") not in kinds:
        yield FieldError.not_supported("roleRef.kind", ref.get("kind") or "", kinds)
    if not name:
        yield FieldError.required("roleRef.name")
    for text in names.path_segment_errors(name):
        yield FieldError.invalid("roleRef.name", name, text)


def _subject_errors(subject: Object, place: str, namespaced: bool) -> Iterator[FieldError]:
    name, group = subject.get("name") or "", subject.get("apiGroup") or ""
    if not name:
        yield FieldError.required(f"{place}.name")
    match subject.get("kind"):
        case "ServiceAccount":
            for text in names.dns_subdomain_errors(name) if name else ():
                yield FieldError.invalid(f"{place}.name", name, text)
            if group:
                yield FieldError.not_supported(f"{place}.apiGroup", group, ("",))
            if not namespaced and not subject.get("namespace"):
                yield FieldError.required(f"{place}.namespace")
        case "User" | "Group":
            if group != GROUP:
                yield FieldError.not_supported(f"{place}.apiGroup", group, (GROUP,))
        case kind:
            known = ("ServiceAccount", "User", "Group")
            yield FieldError.not_supported(f"{place}.kind", kind or "", known)
