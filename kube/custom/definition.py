"""Defaulting, validation and warnings for CustomResourceDefinition objects.

Before validating, upstream moves whatever all versions share to the top level, so errors in the
schema of a single version are reported under `spec.validation.openAPIV3Schema`. Users and tests
know those paths, so they are kept.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from podling.kube.custom import (
    api_approval,
    default_rules,
    embedded,
    schema_rules,
    structural_rules,
    version_rules,
    webhook_config,
)
from podling.kube.custom.structural import OpenApi
from podling.kube.objects import conditions, names
from podling.kube.objects.field_errors import OMIT_VALUE, FieldError
from podling.kube.objects.meta import Object

RuleCheck = Callable[[OpenApi, str], list[FieldError]]
"""Returns the errors in the CEL rules of an otherwise valid schema, given the schema and its
path.
"""

_SHARED: Final = {
    "schema": "validation",
    "subresources": "subresources",
    "additionalPrinterColumns": "additionalPrinterColumns",
    "selectableFields": "selectableFields",
}
"""Maps a field of a version to its name in error paths when all versions have the same value."""
_REVIEW_VERSIONS: Final = ("v1", "v1beta1")
_ROOT_WORDS: Final = {
    word: word[0].upper() + word[1:]
    for word in (
        "description", "type", "format", "title", "maximum", "exclusiveMaximum", "minimum",
        "exclusiveMinimum", "maxLength", "minLength", "pattern", "maxItems", "minItems",
        "uniqueItems", "multipleOf", "required", "items", "properties", "externalDocs", "example",
    )
} | {
    "x-kubernetes-preserve-unknown-fields": "XPreserveUnknownFields",
    "x-kubernetes-validations": "XValidations",
}  # fmt: skip
"""Keywords allowed at the root of a schema with a status subresource, and their Go names."""


def set_defaults(definition: Object) -> None:
    """Apply upstream's CRD defaults, and add the storage version to `status.storedVersions`.

    Call this after the status has been reset to the stored one, or cleared on creation.
    """
    spec = definition.setdefault("spec", {})
    named = spec.setdefault("names", {})
    kind = named.get("kind") or ""
    if not named.get("singular"):
        named["singular"] = kind.lower()
    if not named.get("listKind") and kind:
        named["listKind"] = f"{kind}List"
    if not spec.get("conversion"):
        spec["conversion"] = {"strategy": "None"}
    if spec["conversion"].get("webhook") == {}:
        del spec["conversion"]["webhook"]
    client = (spec["conversion"].get("webhook") or {}).get("clientConfig") or {}
    if client.get("service"):
        client["service"].setdefault("port", 443)
    stored = definition.setdefault("status", {}).setdefault("storedVersions", [])
    storage = next((one["name"] for one in versions(definition) if one.get("storage")), None)
    if storage and storage not in stored:
        stored.append(storage)


def versions(definition: Mapping[str, Any]) -> list[Object]:
    """Return all versions of a CRD, whether served or not."""
    return (definition.get("spec") or {}).get("versions") or []


def schema_of(version: Mapping[str, Any]) -> OpenApi | None:
    """A version's `openAPIV3Schema`."""
    schema: OpenApi | None = (version.get("schema") or {}).get("openAPIV3Schema")
    return schema


def validate(
    definition: Object, old: Object | None = None, check_rules: RuleCheck | None = None
) -> list[FieldError]:
    """Return the errors of a defaulted CRD, or of an update of `old`.

    Metadata is validated elsewhere as for every kind, except for the name, which must match the
    spec. A schema that an update leaves unchanged is not checked again.
    """
    spec, status = definition["spec"], definition.get("status") or {}
    errors = (
        [*_name(definition)] if old is None else [*_immutables(spec, old), *_ca_bundle(spec, old)]
    )
    errors += _spec(spec)
    known = [schema_of(version) for version in versions(old or {})]
    for schema, path, has_status in _schemas(spec):
        if schema in known:
            errors += _root(schema, path, has_status)
        else:
            errors += schema_violations(schema, path, has_status, check_rules)
    errors += _names(status.get("acceptedNames") or {}, "status.acceptedNames")
    errors += _stored_versions(status.get("storedVersions") or [], versions(definition))
    errors += api_approval.violations(definition, old)
    if spec.get("preserveUnknownFields"):
        errors += _preserve_unknown_fields(spec, old)
    return errors


def _preserve_unknown_fields(spec: Object, old: Object | None) -> Iterator[FieldError]:
    """Yield errors about the deprecated `spec.preserveUnknownFields`, which only old CRDs may
    set.
    """
    path = "spec.preserveUnknownFields"
    schemas = [schema for schema, _, _ in _schemas(spec)]
    parts = (part for schema in schemas for part in structural_rules.parts(schema))
    if any(part.get("default") is not None for part in parts):
        text = "must be false in order to use defaults in the schema"
        yield FieldError.invalid(path, True, text)
    strategy = (spec.get("conversion") or {}).get("strategy")
    if strategy not in (None, "None"):
        text = "must be None if spec.preserveUnknownFields is true"
        yield FieldError.invalid("spec.conversion.strategy", strategy, text)
    if old is None or not old["spec"].get("preserveUnknownFields"):
        text = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true "
        text += "in spec.versions[*].schema instead"
        yield FieldError.invalid(path, True, text)


def schema_violations(
    schema: OpenApi, path: str, has_status: bool, check_rules: RuleCheck | None = None
) -> list[FieldError]:
    """Return the errors of one `openAPIV3Schema`.

    `has_status` says that the status subresource is on, which validates with `properties.status`
    alone.
    """
    errors = list(_root(schema, path, has_status))
    unsupported = structural_rules.unsupported(schema)
    if not unsupported:
        found = structural_rules.violations(schema, path)
        errors += found or default_rules.violations(schema, path)
        if isinstance(default := schema.get("default"), dict):  # The root is a whole resource.
            errors += embedded.resource_violations(default, f"{path}.default")
    errors += schema_rules.violations(schema, path)
    if unsupported and not errors:
        errors.append(FieldError.invalid(path, "", unsupported))
    return errors or (check_rules(schema, path) if check_rules else [])


def _root(schema: OpenApi, path: str, has_status: bool) -> Iterator[FieldError]:
    if has_status:
        if schema.get("type") and schema["type"] != "object":
            text = 'only "object" is allowed as the type at the root of the schema '
            text += "if the status subresource is enabled"
            yield FieldError.invalid(f"{path}.type", schema["type"], text)
        else:
            yield from root_keyword_errors(schema, path)
    if schema.get("nullable"):
        yield FieldError.forbidden(f"{path}.nullable", "nullable cannot be true at the root")


def root_keyword_errors(schema: OpenApi, path: str) -> Iterator[FieldError]:
    """Yield an error if the root of a schema has a keyword that rules out a status subresource."""
    if any(structural_rules.is_set(schema, word) for word in schema if word not in _ROOT_WORDS):
        allowed = " ".join(_ROOT_WORDS.values())
        text = f"only [{allowed}] fields are allowed at the root of the schema "
        text += "if the status subresource is enabled"
        yield FieldError.invalid(path, dict(schema), text)


def _name(definition: Object) -> Iterator[FieldError]:
    spec, name = definition["spec"], definition.get("metadata", {}).get("name") or ""
    if name != f"{(spec.get('names') or {}).get('plural', '')}.{spec.get('group', '')}":
        text = 'must be spec.names.plural+"."+spec.group'
        yield FieldError.invalid("metadata.name", name, text)


def _immutables(spec: Object, old: Object) -> Iterator[FieldError]:
    """Yield errors for changes to the fields that determine where objects are stored.

    Scope and kind become immutable only once the CRD is established.
    """
    before = old["spec"]
    fields: list[tuple[str, Any, Any]] = [
        ("group", spec.get("group"), before.get("group")),
        ("names.plural", spec["names"].get("plural"), before["names"].get("plural")),
    ]
    if conditions.status_of(old, "Established") == conditions.TRUE:
        fields += [
            ("scope", spec.get("scope"), before.get("scope")),
            ("names.kind", spec["names"].get("kind"), before["names"].get("kind")),
        ]
    for name, new, was in fields:
        if new != was:
            yield FieldError.invalid(f"spec.{name}", new, "field is immutable")


def _spec(spec: Object) -> Iterator[FieldError]:
    group = spec.get("group") or ""
    if not group:
        yield FieldError.required("spec.group")
    elif errors := names.dns_subdomain_errors(group):
        yield FieldError.invalid("spec.group", group, ",".join(errors))
    elif "." not in group:
        text = "should be a domain with at least one dot"
        yield FieldError.invalid("spec.group", group, text)
    yield from _choice(spec.get("scope"), ("Cluster", "Namespaced"), "spec.scope")
    yield from _versions(spec)
    for name in ("plural", "singular", "kind", "listKind"):
        if not spec["names"].get(name):
            yield FieldError.required(f"spec.names.{name}")
    yield from _names(spec["names"], "spec.names")
    yield from _conversion(spec.get("conversion") or {}, "spec.conversion")


def _choice(value: str | None, choices: tuple[str, ...], path: str) -> Iterator[FieldError]:
    if not value:
        yield FieldError.required(path)
    elif value not in choices:
        yield FieldError.not_supported(path, value, choices)


def _versions(spec: Object) -> Iterator[FieldError]:
    all_versions: list[Object] = spec.get("versions") or []
    for index, version in enumerate(all_versions):
        if schema_of(version) is None:
            yield FieldError.required(f"spec.versions[{index}].schema.openAPIV3Schema")
    for index, version in enumerate(all_versions):
        path, name = f"spec.versions[{index}]", version.get("name") or ""
        if errors := names.rfc1035_label_errors(name):
            yield FieldError.invalid(f"{path}.name", name, ",".join(errors))
        yield from version_rules.deprecation_violations(version, path)
    shown = [{key: one[key] for key in one if key != "schema"} for one in all_versions]
    if len({version.get("name") for version in all_versions}) < len(all_versions):
        yield FieldError.invalid("spec.versions", shown, "must contain unique version names")
    if sum(bool(version.get("storage")) for version in all_versions) != 1:
        text = "must have exactly one version marked as storage version"
        yield FieldError.invalid("spec.versions", shown, text)
    for part, path, _ in _parts(spec, "subresources"):
        yield from version_rules.subresource_violations(part, path)
    for part, path, _ in _parts(spec, "additionalPrinterColumns"):
        for index, column in enumerate(part):
            yield from version_rules.column_violations(column, f"{path}[{index}]")
    for part, path, version in _parts(spec, "selectableFields"):
        yield from version_rules.selectable_field_violations(part, schema_of(version), path)


def _parts(spec: Object, name: str) -> Iterator[tuple[Any, str, Object]]:
    """Yield (value, path, version) for each version that has the field `name`; once if all are
    equal.
    """
    all_versions: list[Object] = spec.get("versions") or []
    if all_versions and all(one.get(name) == all_versions[0].get(name) for one in all_versions):
        places = [(f"spec.{_SHARED[name]}", all_versions[0])]
    else:
        places = [(f"spec.versions[{i}].{name}", one) for i, one in enumerate(all_versions)]
    for path, version in places:
        if version.get(name):
            yield version[name], path, version


def _schemas(spec: Object) -> Iterator[tuple[OpenApi, str, bool]]:
    """Yield (schema, path, whether there is a status subresource) for each version, as `_parts`
    does.
    """
    for part, path, version in _parts(spec, "schema"):
        if part.get("openAPIV3Schema") is not None:
            sharing = spec["versions"] if path == "spec.validation" else [version]
            has_status = any(
                (one.get("subresources") or {}).get("status") is not None for one in sharing
            )
            yield part["openAPIV3Schema"], f"{path}.openAPIV3Schema", has_status


def _names(named: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    for field in ("plural", "singular"):
        if named.get(field) and (errors := names.rfc1035_label_errors(named[field])):
            yield FieldError.invalid(f"{path}.{field}", named[field], ",".join(errors))
    for field in ("kind", "listKind"):
        text = named.get(field) or ""
        if text and (errors := names.rfc1035_label_errors(text.lower())):
            detail = "may have mixed case, but should otherwise match: " + ",".join(errors)
            yield FieldError.invalid(f"{path}.{field}", text, detail)
    if named.get("kind") and named["kind"] == named.get("listKind"):
        text = "kind and listKind may not be the same"
        yield FieldError.invalid(f"{path}.listKind", named["listKind"], text)
    for field in ("shortNames", "categories"):
        for index, name in enumerate(named.get(field) or ()):
            if errors := names.rfc1035_label_errors(name):
                yield FieldError.invalid(f"{path}.{field}[{index}]", name, ",".join(errors))


def _conversion(conversion: Mapping[str, Any], path: str) -> Iterator[FieldError]:
    strategy, webhook = conversion.get("strategy"), conversion.get("webhook") or {}
    yield from _choice(strategy, ("None", "Webhook"), f"{path}.strategy")
    client, reviews = webhook.get("clientConfig"), webhook.get("conversionReviewVersions") or []
    client_path, reviews_path = f"{path}.webhookClientConfig", f"{path}.conversionReviewVersions"
    if strategy != "Webhook":
        text = "should not be set when strategy is not set to Webhook"
        for field, value in ((client_path, client), (reviews_path, reviews)):
            if value not in (None, []):
                yield FieldError.forbidden(field, text)
        return
    if client is None:
        yield FieldError.required(client_path, "required when strategy is set to Webhook")
    else:
        yield from webhook_config.violations(client, client_path)
    yield from _review_versions(reviews, reviews_path)


def _ca_bundle(spec: Object, old: Object) -> Iterator[FieldError]:
    """Yield an error if an update makes the CA bundle of an established CRD invalid."""
    before, after = map(webhook_config.ca_bundle_error, (old["spec"], spec))
    if after and not before and conditions.status_of(old, "Established") == conditions.TRUE:
        yield FieldError.invalid("spec.conversion.webhookClientConfig.caBundle", OMIT_VALUE, after)


def _review_versions(reviews: list[str], path: str) -> Iterator[FieldError]:
    if not reviews:
        yield FieldError.required(path)
        return
    for index, version in enumerate(reviews):
        if version in reviews[:index]:
            yield FieldError.invalid(f"{path}[{index}]", version, "duplicate version")
            continue
        for text in names.rfc1035_label_errors(version):
            yield FieldError.invalid(f"{path}[{index}]", version, text)
    if not set(reviews) & set(_REVIEW_VERSIONS):
        text = f"must include at least one of {', '.join(_REVIEW_VERSIONS)}"
        yield FieldError.invalid(path, reviews, text)


def _stored_versions(stored: list[str], all_versions: list[Object]) -> Iterator[FieldError]:
    path = "status.storedVersions"
    if not stored:
        yield FieldError.invalid(path, stored, "must have at least one stored version")
        return
    for version in all_versions:
        if version.get("storage") and version.get("name") not in stored:
            text = f"must have the storage version {version.get('name')}"
            yield FieldError.invalid(path, stored, text)
    known = {version.get("name") for version in all_versions}
    for index, name in enumerate(stored):
        if name not in known:
            text = f"missing from spec.versions; {name} was previously a storage version, and must "
            text += "remain in spec.versions until a storage migration ensures no data remains "
            text += f"persisted in {name} and removes {name} from status.storedVersions"
            yield FieldError.invalid(f"{path}[{index}]", name, text)
