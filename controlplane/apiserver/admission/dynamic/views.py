"""Shows a request in one API version as kube-apiserver does, and takes a changed object back.

The write pipeline works on one version. Webhooks and policies see the version that they ask
for, a Scale for `scale`, and a new object without what the server adds to it. Pure, except that
converting may call a webhook.
"""

import re
from dataclasses import dataclass, field
from typing import Any

import orjson

from podling.controlplane.apiserver.admission.attributes import CONNECT, CREATE, DELETE, Admission
from podling.controlplane.apiserver.request.options import WARN, DeleteOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.strategies.autoscaling import scale
from podling.controlplane.apiserver.users import User
from podling.kube import schema
from podling.kube.cel.admission import Inputs
from podling.kube.encoding import strict_json
from podling.kube.kinds import NAMESPACE, Kind
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings

ADDED_ON_CREATE = ("uid", "creationTimestamp")
_NUL = re.compile(rb"(?<!\\)((?:\\\\)*)\\u0000")


@dataclass(slots=True)
class View:
    """A request in one version. Its objects must not be modified."""

    resource: Resource
    kind: Kind
    """The kind of the objects, which for a subresource may differ from that of the resource."""
    obj: Object | None
    old: Object | None
    request: Object
    """The fields of an AdmissionRequest, without its UID and objects."""
    inputs: dict[object, Inputs] = field(default_factory=dict)
    """The values for CEL, which all expressions with the same parameters share."""

    @property
    def is_whole(self) -> bool:
        """Whether the objects are those of the resource itself."""
        return self.kind == self.resource.kind


def view(admission: Admission, resource: Resource, *, mutating: bool) -> View:
    kind = _shown_kind(resource.kind, resource, admission.subresource)
    obj, old = admission.obj, admission.old
    if resource.versions is not None and resource.kind != admission.kind:
        obj, old = (each and _custom_in(resource.kind, resource, each) for each in (obj, old))
    if admission.subresource == "scale":
        obj, old = (each and scale.with_managers(each, resource.scaling) for each in (obj, old))
    elif kind != resource.kind or not resource.is_stored:
        obj = obj and {**obj, "apiVersion": kind.api_version, "kind": kind.kind}
    elif resource.conversion is not None:
        obj, old = (each and resource.from_hub(copy_of(each)) for each in (obj, old))
    name = admission.name
    if mutating and admission.operation == CREATE and kind == resource.kind and obj:
        hidden = (*ADDED_ON_CREATE, *(["name"] if admission.generates_name else []))
        shown = {key: value for key, value in obj["metadata"].items() if key not in hidden}
        obj, name = {**obj, "metadata": shown}, "" if admission.generates_name else name
    return View(resource, kind, obj, old, _request(admission, resource, kind, name))


def normalized(shown: View, changed: Object, *, strict: bool) -> Object:
    """Return a copy of a mutated object that is checked and defaulted. Raises ApiError.

    `strict` refuses unknown fields of a built-in kind, which are otherwise dropped.
    """
    kind, resource, new = shown.kind, shown.resource, copy_of(changed)
    found = new.setdefault("apiVersion", kind.api_version), new.setdefault("kind", kind.kind)
    if found != (kind.api_version, kind.kind):
        raise errors.InternalError(
            f"admission changed the API version and kind of the object to {found[0]}, {found[1]}"
        )
    findings = _check(shown, new)
    if findings.errors and shown.obj is not None:
        findings.excuse(_check(shown, copy_of(shown.obj)))
    if wrong := findings.type_errors:
        is_whole = wrong[0].message.startswith("json: ")  # It names the field itself.
        raise errors.InternalError(wrong[0].message if is_whole else str(wrong[0]))
    if findings.errors:
        raise errors.Invalid(kind=kind, name=meta.name(new), errors=findings.errors)
    if strict and findings.unknown and resource.versions is None:
        raise errors.InternalError(strict_json.strict_error(findings.unknown, []))
    if shown.is_whole:
        new["metadata"] = new.get("metadata") or {}
        resource.strategy.default(new)
        resource.structure.fill_zeros(new)
    return new


def stored_form(admission: Admission, shown: View, new: Object) -> Object:
    """Return what `admission.obj` becomes if its view changes to `new`, which is consumed."""
    resource = shown.resource
    if admission.subresource == "scale":
        assert admission.obj is not None
        replicas = (new.get("spec") or {}).get("replicas") or 0
        whole = _custom_in(resource.kind, resource, admission.obj)
        new = resource.scaling.set_replicas(whole, replicas)
    elif not shown.is_whole:
        return new
    return resource.to_hub(_custom_in(admission.kind, resource, new))


def _custom_in(kind: Kind, resource: Resource, obj: Object) -> Object:
    """Return a custom resource in the version of `kind`, and a built-in object as it is."""
    if resource.versions is None:
        return obj
    return resource.versions.convert([obj], kind.api_version)[0]


def copy_of(obj: Object) -> Object:
    copy: Object = orjson.loads(orjson.dumps(obj))
    return copy


def for_cel(value: Object | None) -> Any:
    """Return a value with U+FFFD for each NUL, at which the CEL library would cut a string off."""
    text = orjson.dumps(value)
    return orjson.loads(_NUL.sub(rb"\1\\ufffd", text)) if b"\\u0000" in text else value


def _check(shown: View, obj: Object) -> Findings:
    if shown.is_whole and shown.resource.versions is not None:
        # As upstream, unknown fields stay in a custom resource until it is read from the store.
        return shown.resource.structure.check({"metadata": obj.get("metadata")})
    if shown.is_whole:
        return shown.resource.structure.check(obj)
    name = schema.type_named(shown.kind.api_version, shown.kind.kind)
    return schema.check(name, obj) if name else Findings()


def _shown_kind(parent: Kind, resource: Resource, subresource: str) -> Kind:
    part = resource.subresources.get(subresource)
    if part is None or part.kind == parent.kind:
        return parent
    return Kind(part.group, part.version, part.kind, parent.plural, parent.namespaced)


def _request(admission: Admission, resource: Resource, kind: Kind, name: str) -> Object:
    asked, subresource = admission.request_kind, admission.subresource
    optional = {
        "subResource": subresource,
        "requestSubResource": subresource,
        "name": name,
        "namespace": name if asked == NAMESPACE else admission.namespace,
    }
    return {
        "kind": _named(kind, kind=kind.kind),
        "resource": _named(resource.kind, resource=resource.kind.plural),
        "requestKind": _named(shown := _shown_kind(asked, resource, subresource), kind=shown.kind),
        "requestResource": _named(asked, resource=asked.plural),
        **_present(optional),
        "operation": admission.operation,
        "userInfo": _user_info(admission.user),
        "dryRun": admission.dry_run,
        "options": _options(admission),
    }


def _named(version: Kind, **name: str) -> Object:
    return {"group": version.group, "version": version.version, **name}


def _user_info(user: User) -> Object:
    extra = {key: list(values) for key, values in user.extra.items()}
    info = {"username": user.name, "uid": user.uid, "groups": list(user.groups), "extra": extra}
    return _present(info)


def _options(admission: Admission) -> Object | None:
    if admission.operation == CONNECT:
        return None
    options = admission.options
    shown: Object = {
        "kind": f"{admission.operation.capitalize()}Options",
        "apiVersion": "meta.k8s.io/v1",
        "dryRun": ["All"] * options.dry_run,
    }
    if not isinstance(options, DeleteOptions):
        shown["fieldManager"] = options.field_manager
        # The default cannot be told from the same value in the request.
        shown["fieldValidation"] = options.field_validation != WARN and options.field_validation
        return _present(shown)
    assert admission.operation == DELETE
    preconditions = {"uid": options.uid, "resourceVersion": options.resource_version}
    shown["preconditions"] = _present(preconditions)
    shown["propagationPolicy"] = options.propagation_policy
    return _present(shown) | options.as_object()


def _present(fields: Object) -> Object:
    return {name: value for name, value in fields.items() if value}
