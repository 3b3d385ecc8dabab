"""MutatingWebhookConfiguration and ValidatingWebhookConfiguration."""

from typing import Any

from podling.controlplane.apiserver.strategies.admissionregistration.match_rules import (
    RULE,
    default_matching,
    match_conditions,
)
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation.rules import (
    each,
    maybe_one_of,
    selector,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    between,
    choice,
    required_value,
    text,
    unique,
    value,
    values,
)
from podling.kube.custom import webhook_config
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, items
from podling.kube.objects.meta import Object

REVIEW_VERSIONS = ("v1", "v1beta1")
SIDE_EFFECTS = ("None", "NoneOnDryRun")
STATIC_SUFFIX = ".static.k8s.io"
_NEVER_CALLED = {
    "authentication.k8s.io": ("selfsubjectreviews", "tokenreviews"),
    "authorization.k8s.io": (
        "localsubjectaccessreviews", "selfsubjectaccessreviews", "selfsubjectrulesreviews",
        "subjectaccessreviews",
    ),
}  # fmt: skip
"""The resources, by API group, that webhooks never see, so the cluster cannot lock itself out."""


def static_name_errors(name: str) -> list[str]:
    """Reject names with the suffix that is reserved for configurations loaded from files."""
    if not name.endswith(STATIC_SUFFIX):
        return []
    return [
        f'names ending with "{STATIC_SUFFIX}" are reserved for static manifest-based '
        "configurations and cannot be managed via the API"
    ]


def _hook_name(name: str, path: str) -> list[FieldError]:
    if texts := names.dns_subdomain_errors(name):
        return [FieldError.invalid(path, name, ",".join(texts))]
    if name.count(".") >= 2:
        return []
    detail = "should be a domain with at least three segments separated by dots"
    return [FieldError.invalid(path, name, detail)]


def _validate_client(hook: Object, path: str) -> list[FieldError]:
    return list(webhook_config.violations(hook.get("clientConfig") or {}, f"{path}.clientConfig"))


def _validate_versions(hook: Object, path: str) -> list[FieldError]:
    versions, path = hook.get("admissionReviewVersions") or [], f"{path}.admissionReviewVersions"
    known = ", ".join(REVIEW_VERSIONS)
    if not versions:
        return [FieldError.required(path, f"must specify one of {known}")]
    errors = [
        FieldError.invalid(f"{path}[{index}]", version, "duplicate version")
        for index, version in enumerate(versions)
        if version in versions[:index]
    ]
    if not set(versions) & set(REVIEW_VERSIONS):
        errors.append(FieldError.invalid(path, versions, f"must include at least one of {known}"))
    return errors


class _WebhookStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_generation = True
    rules = (
        each(
            "webhooks",
            required_value("name", _hook_name),
            each("rules", *RULE),
            maybe_one_of("failurePolicy", "Fail", "Ignore"),
            maybe_one_of("matchPolicy", "Equivalent", "Exact"),
            required_value(
                "sideEffects",
                choice(*SIDE_EFFECTS),
                detail=f"must specify one of {', '.join(SIDE_EFFECTS)}",
            ),
            value(
                "timeoutSeconds",
                between(1, 30, "the timeout value must be between 1 and 30 seconds"),
            ),
            selector("namespaceSelector"),
            selector("objectSelector"),
            maybe_one_of("reinvocationPolicy", "IfNeeded", "Never"),
            _validate_client,
            match_conditions(),
            _validate_versions,
            values("admissionReviewVersions", text(names.rfc1035_label_errors)),
        ),
        unique("webhooks", "name"),
        value("metadata.name", text(static_name_errors)),
    )

    def generation_of(self, obj: Object) -> Any:
        return obj.get("webhooks")

    def default(self, obj: Object) -> None:
        for hook in items(obj, "webhooks"):
            default_matching(hook)
            fill(hook, "failurePolicy", "Fail")
            fill(hook, "timeoutSeconds", 10)
            service = value_at(hook, "clientConfig.service")
            if service is not None:
                fill(service, "port", 443)

    def warnings(self, obj: Object) -> list[str]:
        return [
            f"webhooks[{index}].rules[{place}]: {resource}.{group} is excluded from admission "
            "webhooks; this rule will have no effect"
            for index, hook in enumerate(items(obj, "webhooks"))
            for place, rule in enumerate(items(hook, "rules"))
            for group in rule.get("apiGroups") or ()
            for resource in rule.get("resources") or ()
            if resource in _NEVER_CALLED.get(group, ()) and "*" not in rule["resources"]
        ]


class ValidatingWebhookConfigurationStrategy(_WebhookStrategy):
    """The strategy for ValidatingWebhookConfigurations, with only the common webhook rules."""


class MutatingWebhookConfigurationStrategy(_WebhookStrategy):
    def default(self, obj: Object) -> None:
        super().default(obj)
        for hook in items(obj, "webhooks"):
            fill(hook, "reinvocationPolicy", "Never")
