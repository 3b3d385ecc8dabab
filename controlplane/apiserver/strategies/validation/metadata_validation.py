"""Validation of object metadata, which is the same for all kinds except for the rules for names.

Source: k8s.io/apimachinery `api/validation/objectmeta.go`, its texts included.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

import orjson

from podling.kube import schema
from podling.kube.kinds import Kind
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

#: Validates a name and returns the error texts; [] if it is valid.
NameRule = Callable[[str], list[str]]

TOTAL_ANNOTATION_BYTES = 256 * 1024
IMMUTABLE = "field is immutable"
NOT_NEGATIVE = "must be greater than or equal to 0"

ORPHAN = "orphan"
FOREGROUND = "foregroundDeletion"
_STANDARD_FINALIZERS = ("kubernetes", ORPHAN, FOREGROUND)
_STRICT_GROUPS = (
    "", "apps", "autoscaling", "batch", "certificates.k8s.io", "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io", "networking.k8s.io", "rbac.authorization.k8s.io",
    "resource.k8s.io", "scheduling.k8s.io", "storage.k8s.io",
)  # fmt: skip
"""The API groups in which a non-standard finalizer must have a domain prefix."""


def validate_metadata(obj: Object, kind: Kind, name_rule: NameRule) -> list[FieldError]:
    """Validate the metadata of a top-level object, rather than a template."""
    errors = _validate_name(obj, name_rule)
    namespace = meta.namespace(obj)
    if not kind.namespaced:
        if namespace:
            errors.append(FieldError.forbidden("metadata.namespace", "not allowed on this type"))
    elif not namespace:
        errors.append(FieldError.required("metadata.namespace"))
    else:
        errors += [
            FieldError.invalid("metadata.namespace", namespace, text)
            for text in names.dns_label_errors(namespace)
        ]
    errors += validate_labels(meta.labels(obj), "metadata.labels")
    errors += validate_annotations(meta.annotations(obj), "metadata.annotations")
    if (generation := meta.generation(obj)) < 0:
        errors.append(FieldError.invalid("metadata.generation", generation, NOT_NEGATIVE))
    errors += _validate_owners(obj)
    errors += _validate_finalizers(obj, kind)
    return errors


def validate_template_metadata(template: Object, path: str) -> list[FieldError]:
    """Validate the labels and annotations of a pod template, which has no name of its own."""
    return [
        *validate_labels(meta.labels(template), f"{path}.labels"),
        *validate_annotations(meta.annotations(template), f"{path}.annotations"),
    ]


def validate_claim_template_metadata(template: Object, path: str) -> list[FieldError]:
    """Check that a claim template's metadata has only valid labels and annotations."""
    return validate_template_metadata(template, f"{path}.metadata") + [
        FieldError.forbidden(f"{path}.metadata.{field}", "cannot be set")
        for field, value in meta.metadata(template).items()
        if value and field not in ("labels", "annotations")
    ]


def validate_labels(labels: Mapping[str, str], path: str) -> list[FieldError]:
    errors = []
    for key, value in labels.items():
        for text in names.qualified_name_errors(key):
            errors.append(FieldError.invalid(path, key, text))
        for text in names.label_value_errors(value):
            errors.append(FieldError.invalid(path, value, text))
    return errors


def validate_annotations(annotations: Mapping[str, str], path: str) -> list[FieldError]:
    errors, size = [], 0
    for key, value in annotations.items():
        for text in names.qualified_name_errors(key.lower()):
            errors.append(FieldError.invalid(path, key, text))
        size += len(key.encode()) + len(value.encode())
    if size > TOTAL_ANNOTATION_BYTES:
        errors.append(FieldError.too_long(path, TOTAL_ANNOTATION_BYTES))
    return errors


def validate_annotated_list(
    obj: Object, key: str, type_name: str, rule: Callable[[Object, str], list[FieldError]]
) -> list[FieldError]:
    """Validate an annotation that holds, as JSON, what is now a list field of a core type.

    The field is named like the last part of `key`, and `rule` validates its holder.
    """
    if not (text := meta.annotations(obj).get(key)):
        return []
    path = f"metadata.annotations[{key}]"
    with suppress(ValueError):
        holder = {key.rpartition("/")[2]: orjson.loads(text)}
        if not schema.check(f"io.k8s.api.core.v1.{type_name}", holder).type_errors:
            return rule(holder, path)
    return [FieldError.invalid(path, text, "must be a JSON list of objects")]


def as_prefix(name: str) -> str:
    """Replace the trailing dash of a `generateName`, so that it can be validated as a name."""
    return f"{name[:-1]}a" if name.endswith("-") else name


def _validate_name(obj: Object, name_rule: NameRule) -> list[FieldError]:
    errors = []
    if prefix := meta.metadata(obj).get("generateName"):
        errors += [
            FieldError.invalid("metadata.generateName", prefix, text)
            for text in name_rule(as_prefix(prefix))
        ]
    name = meta.name(obj)
    if not name:
        errors.append(FieldError.required("metadata.name", "name or generateName is required"))
    else:
        errors += [FieldError.invalid("metadata.name", name, text) for text in name_rule(name)]
    return errors


def _validate_owners(obj: Object) -> list[FieldError]:
    path, errors = "metadata.ownerReferences", []
    controllers = []
    for owner in meta.owner_references(obj):
        version = owner.get("apiVersion", "").rpartition("/")[2]
        if not version or owner["apiVersion"].count("/") > 1:
            shown = owner.get("apiVersion", "")
            errors.append(
                FieldError.invalid(f"{path}.apiVersion", shown, "version must not be empty")
            )
        for field in ("kind", "name", "uid"):
            if not owner.get(field):
                errors.append(
                    FieldError.invalid(f"{path}.{field}", "", f"{field} must not be empty")
                )
        if owner.get("kind") == "Event" and owner.get("apiVersion") == "v1":
            text = "/v1, Kind=Event is disallowed from being an owner"
            errors.append(FieldError.invalid(path, owner, text))
        if owner.get("controller"):
            controllers.append(owner.get("name", ""))
    if len(controllers) > 1:
        text = (
            'Only one reference can have Controller set to true. Found "true" in references for '
            f"{controllers[0]} and {controllers[1]}"
        )
        errors.append(FieldError.invalid(path, meta.owner_references(obj), text))
    return errors


def finalizer_domain_errors(name: str) -> list[str]:
    if "/" in name or name in _STANDARD_FINALIZERS:
        return []
    return ["name is neither a standard finalizer name nor is it fully qualified"]


def finalizer_warnings(added: Iterable[str]) -> list[str]:
    """Return the warnings for new finalizers of a custom resource, which need no domain."""
    warnings = []
    for name in sorted(filter(finalizer_domain_errors, added)):
        path = " including a path (/)" if "." in name else ""
        warnings.append(
            f'metadata.finalizers: "{name}": prefer a domain-qualified finalizer name{path} '
            "to avoid accidental conflicts with other finalizer writers"
        )
    return warnings


def _validate_finalizers(obj: Object, kind: Kind) -> list[FieldError]:
    path, finalizers = "metadata.finalizers", meta.finalizers(obj)
    errors = [
        FieldError.invalid(path, finalizer, text)
        for finalizer in finalizers
        for text in names.qualified_name_errors(finalizer)
    ]
    errors += [
        FieldError.invalid(f"{path}[{index}]", name, text)
        for index, name in enumerate(finalizers)
        if kind.group in _STRICT_GROUPS and kind.kind != "Event"
        for text in finalizer_domain_errors(name)
    ]
    if ORPHAN in finalizers and FOREGROUND in finalizers:
        text = f"finalizer {ORPHAN} and {FOREGROUND} cannot be both set"
        errors.append(FieldError.invalid(path, finalizers, text))
    return errors
