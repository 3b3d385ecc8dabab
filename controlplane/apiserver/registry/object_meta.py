"""Sets the server-owned metadata of new objects, and preserves it on updates. Pure.

Source: the Kubernetes documents "Objects: names and IDs" and the API conventions, section
"Metadata"; the texts are those of k8s.io/apiserver's registry/rest.
"""

from typing import Any

from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.kinds import CUSTOM_RESOURCE_DEFINITION, LIMIT_RANGE, POD, Kind
from podling.kube.objects import errors, meta, timestamps
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.patches import manager_entries

_SERVER_OWNED = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
    "resourceVersion",
)
_KEPT = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generation",
)


def check_type(kind: Kind, obj: Object) -> None:
    """Raise errors.BadRequest if the body names another kind or API version."""
    api_version = obj.get("apiVersion") or kind.api_version
    kind_name = obj.get("kind") or kind.kind
    if kind_name != kind.kind:
        raise errors.BadRequest(
            f"the API version and kind in the data ({api_version}, {kind_name}) do not match the "
            f"expected ones ({kind.api_version}, {kind.kind})"
        )
    if api_version != kind.api_version:
        raise errors.BadRequest(
            f"the API version in the data ({api_version}) does not match the expected API version "
            f"({kind.api_version})"
        )


def check_identity(kind: Kind, obj: Object, namespace: str, name: str = "") -> None:
    """Check that the body's kind, namespace and name match the URL. Raises errors.BadRequest.

    The body may omit kind and namespace, and its name is used if the URL has none. The namespace is
    removed from a cluster-scoped object.
    """
    check_type(kind, obj)
    obj["apiVersion"], obj["kind"] = kind.api_version, kind.kind
    metadata = _metadata(obj)
    given = metadata.get("namespace") or ""
    if not kind.namespaced:
        metadata.pop("namespace", None)
    elif given and given != namespace:
        raise errors.BadRequest(
            "the namespace of the provided object does not match the namespace sent on the request"
        )
    else:
        metadata["namespace"] = namespace
    if name:
        check_name(metadata.get("name") or "", name)


def init_metadata(obj: Object, *, uid: str, now: float, dry_run: bool = False) -> None:
    """Set the server-owned metadata of a new object, discarding what the client sent for it."""
    metadata = obj["metadata"]
    version = metadata.get("resourceVersion") or "0"
    # Upstream leaves this check to the store, which a dry run never reaches.
    if str(version) != "0" and not dry_run:
        raise errors.BadRequest("resourceVersion should not be set on objects to be created")
    for field in _SERVER_OWNED:
        metadata.pop(field, None)
    if version != "0":
        metadata["resourceVersion"] = version
    metadata["uid"] = uid
    metadata["creationTimestamp"] = timestamps.format_time(now)


def keep_server_fields(new: Object, old: Object) -> None:
    """Copy the server-managed metadata of `old` into `new`, overwriting what `new` has."""
    metadata = new["metadata"]
    for field in _SERVER_OWNED:
        metadata.pop(field, None)
    for field in _KEPT:
        if field in old["metadata"]:
            metadata[field] = old["metadata"][field]
        elif field in metadata:
            del metadata[field]
    metadata["resourceVersion"] = old["metadata"]["resourceVersion"]


def keep_managers(obj: Object, entries: list[Object]) -> None:
    """Restore `managedFields` to `entries` if a strategy copied them from the old object."""
    if manager_entries.of(obj) is not entries:
        metadata = {**obj["metadata"], "managedFields": entries}
        if not entries:
            del metadata["managedFields"]
        obj["metadata"] = metadata


def check_version(kind: Kind, new: Object, old: Object, *, is_optional: bool) -> None:
    """Check that an update names the resourceVersion that it replaces.

    Raises Conflict if it differs, and Invalid if it is missing but required.
    """
    given = meta.resource_version(new)
    if given and given != "0":
        if given != meta.resource_version(old):
            raise errors.Conflict(kind=kind, name=meta.name(old))
    elif not is_optional:
        missing = FieldError.invalid(
            "metadata.resourceVersion", 0, "must be specified for an update"
        )
        raise errors.Invalid(
            kind=None, name=meta.name(old), errors=[missing], kind_name=kind.resource
        )


def check_uid(kind: Kind, new: Object, old: Object) -> None:
    """Raise errors.Conflict if the body has a UID other than the stored object's."""
    uid = meta.uid(new)
    if uid and uid != meta.uid(old):
        raise errors.Conflict(
            kind=kind,
            name=meta.name(old),
            message=(
                f"Precondition failed: UID in precondition: {uid}, "
                f"UID in object meta: {meta.uid(old)}"
            ),
        )


def check_deletion(resource: Resource, new: Object, old: Object, subresource: str) -> None:
    """Raise errors.Invalid if an update sets what only a deletion may set."""
    given, stored = new["metadata"], old["metadata"]
    fields = ["deletionGracePeriodSeconds"]
    if "deletionTimestamp" not in stored:  # Another time than the stored one is ignored.
        fields.append("deletionTimestamp")
    for field in fields:
        is_changed = field in given and given[field] not in (None, stored.get(field))
        if is_changed and (not subresource or _status_has_metadata(resource, subresource)):
            wrong = FieldError.invalid(f"metadata.{field}", given[field], "field is immutable")
            raise errors.Invalid(kind=resource.kind, name=meta.name(old), errors=[wrong])


def _status_has_metadata(resource: Resource, subresource: str) -> bool:
    """Whether upstream leaves the deletion fields in this write, instead of resetting them."""
    is_special = resource.kind in (POD, CUSTOM_RESOURCE_DEFINITION) or resource.versions is not None
    return subresource == "status" and not is_special and bool(resource.strategy.status_metadata)


def check_mutated(kind: Kind, new: Object, old: Object) -> None:
    """Check that admission has left an updated object the same one, and restore the server's
    metadata. Raises errors.BadRequest or errors.Invalid.
    """
    check_identity(kind, new, meta.namespace(old))
    given = {"name": meta.name(new), "uid": meta.uid(new) or meta.uid(old)}
    wrong = [
        FieldError.invalid(f"metadata.{field}", value, "field is immutable")
        for field, value in given.items()
        if value != (old["metadata"].get(field) or "")
    ]
    if wrong:
        raise errors.Invalid(kind=kind, name=meta.name(new), errors=wrong)
    keep_server_fields(new, old)


def check_no_uid(kind: Kind, obj: Object) -> None:
    """Raise errors.Conflict if the body has a UID, so that a deleted object is not recreated."""
    if uid := meta.uid(obj):
        text = (
            f"uid mismatch: the provided object specified uid {uid}, "
            "and no existing object was found"
        )
        raise errors.Conflict(kind=kind, name=meta.name(obj), message=text)


def deduplicate_owners(obj: Object, *, is_mutated: bool = False) -> list[str]:
    """Drop exact duplicates among the owner references; returns the warnings for the client."""
    owners = obj["metadata"].get("ownerReferences") or ()
    if len(owners) < 2:
        return []
    unique: dict[frozenset[tuple[str, Any]], Object] = {}
    dropped = [
        owner.get("uid", "")
        for owner in owners
        if unique.setdefault(frozenset(owner.items()), owner) is not owner
    ]
    if not dropped:
        return []
    obj["metadata"]["ownerReferences"] = list(unique.values())
    when = " after mutating admission happens" if is_mutated else ""
    return [
        f".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner "
        "references in 1.20+, and may reject such requests as early as 1.24; please fix your "
        f"requests; duplicate UID(s) observed: {', '.join(dropped)}"
    ]


def finalizer_errors(new: Object, old: Object) -> list[FieldError]:
    """Return an error if an update adds finalizers to an object that is being deleted."""
    if not meta.is_deleting(old):
        return []
    added = sorted(set(meta.finalizers(new)) - set(meta.finalizers(old)))
    if not added:
        return []
    listed = ", ".join(f'"{name}"' for name in added)
    return [
        FieldError.forbidden(
            "metadata.finalizers",
            "no new finalizers can be added if the object is being deleted, "
            f"found new finalizers []string{{{listed}}}",
        )
    ]


def require_name(kind: Kind, obj: Object) -> None:
    """Raises errors.Invalid if an object to be created has neither name nor generateName.

    Only a LimitRange needs neither: as upstream, it gets a UUID for a name.
    """
    if kind == LIMIT_RANGE and not meta.name(obj):
        obj["metadata"]["name"] = meta.uid(obj)
    if not meta.name(obj) and not obj["metadata"].get("generateName"):
        raise errors.Invalid(
            kind=kind,
            name="",
            errors=[FieldError.required("metadata.name", "name or generateName is required")],
        )


def check_name(given: str, name: str) -> None:
    """Raise errors.BadRequest unless the name in the body is the `name` in the URL."""
    if not given:
        raise errors.BadRequest(
            f"the name of the object ({name} based on URL) was undeterminable: "
            "name must be provided"
        )
    if given != name:
        raise errors.BadRequest(
            f"the name of the object ({given}) does not match the name on the URL ({name})"
        )


def _metadata(obj: Object) -> dict[str, Any]:
    metadata = obj.get("metadata")
    if metadata is None:
        metadata = obj["metadata"] = {}
    if not isinstance(metadata, dict):
        raise errors.BadRequest("metadata must be an object")
    for field in ("name", "generateName", "namespace", "uid", "resourceVersion"):
        if not isinstance(metadata.get(field) or "", str):
            raise errors.BadRequest(f"metadata.{field} must be a string")
    return metadata
