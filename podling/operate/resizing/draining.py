"""Empties the nodes that leave, as `kubectl drain` does, and deletes their objects."""

import contextlib
from collections.abc import Collection
from http import HTTPStatus

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.errors import LauncherError
from podling.kube.kinds import NODE, PERSISTENT_VOLUME, POD
from podling.kube.objects import meta, own_volumes
from podling.kube.objects.errors import ApiError, Conflict, NotFound
from podling.kube.objects.meta import Object
from podling.launcher import hollow_nodes

LEAVING = "podling.io/leaving"
"""The annotation of a Node that was cordoned for a change of size, and not by its user."""
MERGE_PATCH = "application/merge-patch+json"


class Refused(LauncherError):
    """A node cannot leave. The text says why, and what to do."""


class Draining:
    """Each method may be repeated. They raise ApiError and Unreachable."""

    def __init__(self, api: AdminClient) -> None:
        self._api = api

    def check_no_volumes(self, nodes: Collection[str]) -> None:
        """Raise Refused if one of the nodes has a PersistentVolume."""
        volumes = self._api.request("GET", PERSISTENT_VOLUME.path())["items"] if nodes else ()
        held = [f"{node} has {_described(v)}" for v in volumes for node in nodes if is_on(v, node)]
        if held:
            raise Refused(
                f"{'; '.join(held)}. A node with a volume cannot leave: keep it with a larger "
                "--nodes, or save the data and delete the claim and its volume"
            )

    def cordon_only(self, nodes: Collection[str]) -> None:
        """Cordon these nodes, and uncordon the others that an earlier change has cordoned."""
        for node in self._api.request("GET", hollow_nodes.REAL)["items"]:
            leaves = meta.name(node) in nodes
            if (
                not node["spec"].get("unschedulable")
                if leaves
                else LEAVING in meta.annotations(node)
            ):
                patch = {
                    "metadata": {"annotations": {LEAVING: "true" if leaves else None}},
                    "spec": {"unschedulable": leaves or None},
                }
                path = NODE.path("", meta.name(node))
                self._api.request("PATCH", path, patch, content_type=MERGE_PATCH)

    def evict(self, node: str) -> list[str]:
        """Ask for the eviction of the node's pods, and return what is still waited for."""
        stay = "DaemonSet", "Node"
        pods = [
            p for p in self._pods(node) if (meta.controller_of(p) or {}).get("kind") not in stay
        ]
        return [f"{meta.key(pod)} to leave {node}{self._evict(pod)}" for pod in pods]

    def forget(self, node: str) -> None:
        """Delete the Node and its last pods, once its processes have ended."""
        with contextlib.suppress(NotFound):
            self._api.request("DELETE", NODE.path("", node))
        for pod in self._pods(node):
            with contextlib.suppress(NotFound):
                self._api.request("DELETE", f"{_path(pod)}?gracePeriodSeconds=0")

    def _pods(self, node: str) -> list[Object]:
        path = f"{POD.path()}?fieldSelector=spec.nodeName%3D{node}"
        return list(self._api.request("GET", path)["items"])

    def _evict(self, pod: Object) -> str:
        """Return why the eviction was refused, in parentheses, or else ""."""
        if meta.is_deleting(pod):
            return ""
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": meta.name(pod)},
            "deleteOptions": {"preconditions": {"uid": meta.uid(pod)}},
        }
        try:
            self._api.request("POST", f"{_path(pod)}/eviction", eviction)
        except NotFound, Conflict:
            pass  # It is gone already.
        except ApiError as error:
            causes = error.causes if error.code == HTTPStatus.TOO_MANY_REQUESTS else ()
            return f" ({' '.join([error.message, *(each['message'] for each in causes)])})"
        return ""


def is_on(volume: Object, node: str) -> bool:
    """Return whether a PersistentVolume is on the node's disk, or can be used only there."""
    spec = volume["spec"]
    csi = spec.get("csi") or {}
    if csi.get("driver") == own_volumes.LOCAL:
        return bool(csi["volumeHandle"].partition("/")[0] == node)
    terms = ((spec.get("nodeAffinity") or {}).get("required") or {}).get("nodeSelectorTerms")
    return any(
        each["operator"] == "In" and node in each["values"]
        for term in terms or ()
        for each in (*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ()))
    )


def _described(volume: Object) -> str:
    claim = volume["spec"].get("claimRef")
    owner = f" of the claim {claim.get('namespace')}/{claim.get('name')}" if claim else ""
    return f"the volume {meta.name(volume)}{owner}"


def _path(pod: Object) -> str:
    return POD.path(meta.namespace(pod), meta.name(pod))
