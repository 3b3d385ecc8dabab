"""Roles and bindings for tests, in one line each."""

from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.rbac import GROUP
from podling.kube.objects.meta import Object


def role(name: str, *rules: Object, namespace: str = "", **more: object) -> Object:
    """A Role in a namespace, otherwise a ClusterRole."""
    kind = "Role" if namespace else "ClusterRole"
    return _object(kind, name, namespace, rules=list(rules), **more)


def binding(name: str, to: str, *subjects: str, namespace: str = "") -> Object:
    """`to` is `Role/NAME` or `ClusterRole/NAME`; a subject `User/NAME`, `Group/NAME`,
    `ServiceAccount/NAME` or `ServiceAccount/NAMESPACE/NAME`."""
    kind, _, role_name = to.partition("/")
    return _object(
        "RoleBinding" if namespace else "ClusterRoleBinding",
        name,
        namespace,
        roleRef={"apiGroup": GROUP, "kind": kind, "name": role_name},
        subjects=[_subject(subject) for subject in subjects],
    )


def _subject(text: str) -> Object:
    kind, *place, name = text.split("/")
    return {"kind": kind, "name": name, **({"namespace": place[0]} if place else {})}


def _object(kind: str, name: str, namespace: str, **fields: object) -> Object:
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata, **fields}


READ_PODS = allow("get list watch", "core", "pods")
