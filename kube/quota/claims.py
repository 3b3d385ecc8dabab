"""Quota evaluators for PersistentVolumeClaims and ResourceClaims."""

from podling.kube import kinds
from podling.kube.objects import quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.quantity import NANO, ZERO, Quantity
from podling.kube.objects.resource_lists import ResourceList
from podling.kube.quota import scopes
from podling.kube.quota.evaluator import ONE, Evaluator, count

_CLAIMS, _STORAGE = "persistentvolumeclaims", "requests.storage"
_OF_CLASS = ".storageclass.storage.k8s.io/"
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_DEVICES = ".deviceclass.resource.k8s.io/devices"
_DEVICES_MAX = 32
"""The number of devices charged for a claim that asks for all devices."""


class VolumeClaimEvaluator(Evaluator):
    """Counts PersistentVolumeClaims and their requested storage, in total and per StorageClass."""

    def __init__(self) -> None:
        super().__init__(kinds.PERSISTENT_VOLUME_CLAIM, _CLAIMS)

    def uses(self, name: str) -> bool:
        return name == _STORAGE or name.endswith((_OF_CLASS + _CLAIMS, _OF_CLASS + _STORAGE))

    def in_scope(self, expression: Object, obj: Object) -> bool:
        return scopes.selects_claim(expression, obj)

    def is_charged(self, new: Object, old: Object | None, subresource: str) -> bool:
        if subresource == "status" and old is not None:
            return _allocated(new) != _allocated(old) or (
                scopes.attribute_classes(new) != scopes.attribute_classes(old)
            )
        return not subresource

    def usage(self, obj: Object, now: float) -> ResourceList:
        storage_class = (obj["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
        storage_class = storage_class or obj["spec"].get("storageClassName")
        used = {_CLAIMS: ONE}
        requests = (obj["spec"].get("resources") or {}).get("requests") or {}
        if "storage" in requests:
            wanted = max(quantity.parse(requests["storage"]), _allocated(obj))
            used[_STORAGE] = Quantity(-(-wanted.nanos // NANO) * NANO, wanted.format)
        of_class = {f"{storage_class}{_OF_CLASS}{name}": amount for name, amount in used.items()}
        return super().usage(obj, now) | used | (of_class if storage_class else {})


def _allocated(claim: Object) -> Quantity:
    """Return the storage that has been allocated for an expansion in progress."""
    amounts = (claim.get("status") or {}).get("allocatedResources") or {}
    return quantity.parse(amounts["storage"]) if "storage" in amounts else ZERO


class DeviceClaimEvaluator(Evaluator):
    """Counts ResourceClaims, and the most devices of each class that they may be allocated."""

    def __init__(self) -> None:
        super().__init__(kinds.RESOURCE_CLAIM)

    def uses(self, name: str) -> bool:
        return name.endswith(_DEVICES)

    def is_charged(self, new: Object, old: Object | None, subresource: str) -> bool:
        return not subresource

    def usage(self, obj: Object, now: float) -> ResourceList:
        used: dict[str, int] = {}
        for request in (obj["spec"].get("devices") or {}).get("requests") or ():
            most: dict[str, int] = {}
            for option in request.get("firstAvailable") or [request.get("exactly") or {}]:
                if name := option.get("deviceClassName"):
                    most[name] = max(most.get(name, 0), _devices(option))
            for name, number in most.items():
                used[name] = used.get(name, 0) + number
        devices = {f"{name}{_DEVICES}": count(number) for name, number in used.items()}
        return super().usage(obj, now) | devices


def _devices(request: Object) -> int:
    match request.get("allocationMode"):
        case "ExactCount":
            return int(request.get("count") or 0)
        case "All":
            return _DEVICES_MAX
    return 0
