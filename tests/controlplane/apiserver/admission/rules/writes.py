"""Writes of the node `n1` for the tests of NodeRestriction, and the objects that exist."""

from typing import Any

from podling.controlplane.apiserver.admission.attributes import Admission
from podling.controlplane.apiserver.authorization.authz import kind_of
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.users import User
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import user

NODE = user("system:node:n1", "system:nodes")


class Existing:
    """`authz.Objects` over a dict."""

    def __init__(self, objects: dict[str, list[Object]]) -> None:
        """By resource, such as `pods` or `csidrivers.storage.k8s.io`."""
        self._objects = {
            (resource, meta.namespace(obj), meta.name(obj)): obj
            for resource, listed in objects.items()
            for obj in listed
        }

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        return self._objects.get((resource, namespace, name))


def named(name: str, namespace: str = "", uid: str = "", **fields: Any) -> Object:
    metadata = {"name": name, "uid": uid or f"uid-of-{name}"}
    return {"metadata": {**metadata, **({"namespace": namespace} if namespace else {})}, **fields}


def write(
    text: str, obj: Object | None = None, old: Object | None = None, who: User = NODE
) -> Admission:
    """From `OPERATION RESOURCE[/SUBRESOURCE][.GROUP] [NAMESPACE/]NAME`."""
    operation, what, place = text.split(" ")
    whole, _, group = what.partition(".")
    resource, _, subresource = whole.partition("/")
    namespace, _, name = place.rpartition("/")
    kind = kind_of(group, resource)
    return Call(who, 0.0).admission(operation, kind, namespace, name, obj, old, subresource)
