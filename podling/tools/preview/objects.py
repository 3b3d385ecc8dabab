"""The objects that were created, changed or deleted, without the controllers' bookkeeping. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.tools.preview.fields import Field, compare
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.state import Key, State, key_of

_BOOKKEEPING = (
    "metadata.annotations.kubectl.kubernetes.io/last-applied-configuration",
    "metadata.annotations.deployment.kubernetes.io/revision",
    "metadata.annotations.deprecated.daemonset.template.generation",
)
_METADATA = ("labels", "annotations", "finalizers", "ownerReferences")


@dataclass(frozen=True, slots=True)
class ObjectChange:
    """What happens to one object."""

    action: str
    """`created`, `changed`, `deleted`, or `recreated` under the same name."""
    object: Key
    fields: tuple[Field, ...] = ()


def changes(before: State, after: State, secrecy: Secrecy) -> Iterator[ObjectChange]:
    """Yield the changes. Pods that come and go are left to `podling.tools.preview.pods`."""
    for key in sorted(before.keys() | after.keys()):
        old, new = _unless_deleting(before.get(key)), _unless_deleting(after.get(key))
        if old == new or _is_derived(key, before) or _is_derived(key, after):
            continue
        is_same = meta.uid(old or {}) == meta.uid(new or {})
        if key.is_a(kinds.POD) and not is_same:
            continue
        if old is None or new is None:
            yield ObjectChange("created" if new else "deleted", key)
            continue
        found = compare(_user_fields(old), _user_fields(new))
        fields = secrecy.fields((each for each in found if each.path not in _BOOKKEEPING), key, old)
        if fields or not is_same:
            yield ObjectChange("changed" if is_same else "recreated", key, fields)


def _unless_deleting(obj: Object | None) -> Object | None:
    return None if obj is None or meta.is_deleting(obj) else obj


def _is_derived(key: Key, state: State) -> bool:
    if key.is_a(kinds.ENDPOINTS):
        service = state.get(key_of(kinds.SERVICE, key.namespace, key.name))
        return bool(service and service["spec"].get("selector"))
    if key.is_a(kinds.REPLICA_SET, kinds.CONTROLLER_REVISION, kinds.ENDPOINT_SLICE):
        return bool(meta.controller_of(state.get(key, {})))
    return key.is_a(kinds.EVENT, kinds.LEASE, kinds.IP_ADDRESS)


def _user_fields(obj: Object) -> Object:
    """Return the part of an object that users write."""
    metadata = {name: obj["metadata"].get(name) for name in _METADATA}
    return obj | {"metadata": metadata, "status": None}
