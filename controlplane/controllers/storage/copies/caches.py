"""Looks up the volumes that share pods, with their claims, pods and nodes, in the informers'
caches.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from podling.controlplane.controllers.indexes import NAMESPACE_INDEX, by_namespace
from podling.controlplane.controllers.storage.copies.disks import Disks
from podling.controlplane.controllers.storage.copies.groups import Group, Host, Volume, is_blocked
from podling.kube import kinds
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import (
    conditions,
    database_roles,
    meta,
    node_selection,
    own_volumes,
    pod_state,
    standing_orders,
    volume_state,
    volumes,
)
from podling.kube.objects.meta import Object

CLAIM_INDEX = "controllers/volume-copies"
PASSING_TAINTS = "node.kubernetes.io/"
"""The prefix of the taints that Kubernetes sets for a node's temporary state, such as being
cordoned.
"""


@dataclass(frozen=True, slots=True)
class CopyConfig:
    """What the controller needs to copy and move volumes between a cluster's machines."""

    disks: Disks
    cluster: int
    why_unschedulable: Callable[[Sequence[Object], str, Iterable[Object], Iterable[Object]], str]
    """Returns why pods cannot be scheduled on a node, given all Nodes and the other pods, or ""."""
    has_control_plane: Callable[[str], bool] = lambda node: True
    is_on: bool = True
    """Whether the cluster copies and moves volumes.

    If it does not, as in a cluster that strictly follows Kubernetes, the controller removes its
    annotation from the PersistentVolumes.
    """


class Caches:
    """The informers of volumes, claims, pods and nodes, and the lookups across them."""

    def __init__(self, informers: InformerFactory, config: CopyConfig) -> None:
        self._config = config
        self.volumes = informers.informer(kinds.PERSISTENT_VOLUME)
        self.claims = informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self.pods = informers.informer(kinds.POD)
        self.pods.add_index(CLAIM_INDEX, claim_keys)
        self.nodes = informers.informer(kinds.NODE)
        self.sets = informers.informer(kinds.STATEFUL_SET)
        self.sets.add_index(NAMESPACE_INDEX, by_namespace)
        self.promised: dict[str, tuple[str, Sequence[Object]]] = {}
        """The target node and the pods of each volume move that is under way, by the name of its
        first volume.

        When another move chooses a node, it counts these pods as already running on their target.
        """

    def volumes_of(self, pod: Object) -> list[str]:
        claims = filter(None, map(self.claims.view, claim_keys(pod)))
        return [name for claim in claims if (name := claim["spec"].get("volumeName"))]

    def is_managed(self, volume: Object) -> bool:
        claim = self.claims.view(volumes.claim_key(volume["spec"].get("claimRef") or {})) or {}
        return volume_state.is_managed(volume) and not volume_state.is_ephemeral(claim)

    def claim_of(self, volume: Object) -> Object:
        """Return the claim that is bound to this PersistentVolume, or an empty object if there is
        none.
        """
        claim = self.claims.view(volumes.claim_key(volume["spec"].get("claimRef") or {})) or {}
        return claim if claim and claim["spec"].get("volumeName") == meta.name(volume) else {}

    def pods_of(self, volume: Object) -> list[Object]:
        key = meta.key(claim) if (claim := self.claim_of(volume)) else ""
        return self.pods.views(self.pods.keys_by_index(CLAIM_INDEX, key))

    def together(self, name: str) -> list[Object]:
        """Return a volume and all others that share a pod with it, on any node, sorted by name."""
        found: dict[str, Object] = {}
        waiting = [name]
        while waiting:
            volume = self.volumes.view(name := waiting.pop())
            if name in found or volume is None or not self.is_managed(volume):
                continue
            found[name] = volume
            used = [other for pod in self.pods_of(volume) for other in self.volumes_of(pod)]
            record = volume_state.of(volume)
            recorded = record.together if record else ()
            for other in recorded:
                # While a volume has no pod, as during a move, only the records show its group.
                if not used or not self.pods_of(self.volumes.view(other) or {"spec": {}}):
                    waiting.append(other)
            waiting += used
        return [found[name] for name in sorted(found)]

    def group(self, owner: str, found: Sequence[Object], pods: Iterable[Object]) -> Group:
        """Return a `Group` of the PersistentVolumes in `found` that are stored on the node `owner`.

        Each of them must already be annotated with a `VolumeRecord`.
        """
        nodes = {meta.name(each): volume_state.owner(each) for each in found}
        own = [each for each in found if nodes[meta.name(each)] == owner]
        keys = {meta.key(claim) for each in own if (claim := self.claim_of(each))}
        pods = tuple(pod for pod in pods if not keys.isdisjoint(claim_keys(pod)))
        members, siblings = self._config.disks.members(), {*self._siblings(own)}
        return Group(
            owner,
            tuple(map(self._volume, own)),
            pods,
            owner in members,
            {node: self._host(node, pods, siblings) for node in members if node != owner},
            {name: node for name, node in nodes.items() if node != owner},
            partial(self._why_unschedulable, own, pods),
            tuple(followers(pods)),
        )

    def _volume(self, volume: Object) -> Volume:
        claim, record = self.claim_of(volume), volume_state.of(volume)
        assert record is not None
        replicates_itself = any(count > 1 for _, count in self._members(claim))
        interval = None if replicates_itself else volume_state.DEFAULT_INTERVAL
        annotation_error = ""
        try:
            interval = volume_state.interval(claim, default=interval)
        except ValueError:
            name = volume_state.INTERVAL
            annotation_error = (
                f"its claim's annotation {name} must be a duration such as 90s or 5m, or `off`"
            )
        if (roles := database_roles.of(volume)) and roles.replaces_copies:
            interval = None
        folder, pause = own_volumes.folder(volume["spec"]["csi"]), own_volumes.longest_pause(claim)
        is_named = volume_state.INTERVAL in meta.annotations(claim) and not annotation_error
        return Volume(
            meta.name(volume),
            folder,
            record,
            interval,
            pause,
            annotation_error,
            is_named,
            loss=standing_orders.of(volume).loss if standing_orders.is_forfeited(volume) else None,
        )

    def _members(self, claim: Object) -> Iterator[tuple[str, int]]:
        """For each StatefulSet whose `volumeClaimTemplates` match this claim's name, yield the name
        prefix of those claims and the number of replicas.
        """
        keys = self.sets.keys_by_index(NAMESPACE_INDEX, meta.namespace(claim))
        for stateful_set in self.sets.views(keys):
            for template in stateful_set["spec"].get("volumeClaimTemplates") or ():
                prefix = f"{meta.name(template)}-{meta.name(stateful_set)}-"
                if re.fullmatch(rf"{re.escape(prefix)}\d+", meta.name(claim)):
                    yield prefix, stateful_set["spec"].get("replicas", 1)

    def _siblings(self, own: Iterable[Object]) -> Iterator[str]:
        for claim in map(self.claim_of, own):
            for prefix, count in self._members(claim):
                for ordinal in range(min(count, len(self.claims))):
                    key = meta.join_key(meta.namespace(claim), f"{prefix}{ordinal}")
                    name = (self.claims.view(key) or {"spec": {}})["spec"].get("volumeName", "")
                    yield volume_state.owner(self.volumes.view(name) or {})

    def _host(self, name: str, pods: Iterable[Object], siblings: Collection[str]) -> Host:
        node = self.nodes.view(name) or {"spec": {}}
        barred = (meta.name(pod) for pod in followers(pods) if not _may_run(pod, node))
        return Host(
            is_ready=conditions.status_of(node, "Ready") == "True",
            is_cordoned=bool(node["spec"].get("unschedulable")),
            has_control_plane=self._config.has_control_plane(name),
            has_sibling=name in siblings,
            why_unsuitable=next((f"the pod {pod} may not run on {name}" for pod in barred), ""),
        )

    def _why_unschedulable(self, own: Sequence[Object], pods: Sequence[Object], node: str) -> str:
        names, moving = [*map(meta.name, own)], followers(pods)
        labels = meta.labels(self.nodes.view(node) or {})
        for name in {name for pod in moving for name in self.volumes_of(pod)} - {*names}:
            if not volumes.is_reachable(self.volumes.view(name) or {"spec": {}}, node, labels):
                return f"the pods also use the volume {name}, which is not available there"
        coming = [
            pod
            for first, (target, promised) in self.promised.items()
            for pod in promised
            if target == node and first not in names
        ]
        leaving = {*map(meta.uid, (*pods, *coming))}
        others = [
            pod
            for pod in self.pods.views(self.pods.keys())
            if pod_state.is_active(pod) and meta.uid(pod) not in leaving
        ]
        nodes = self.nodes.views(self.nodes.keys())
        return self._config.why_unschedulable([*coming, *moving], node, nodes, others)


def claim_keys(pod: Object) -> list[str]:
    """Return the keys of a pod's PersistentVolumeClaims, without those of ephemeral volumes.

    A database's standby has none, because it mounts a directory of its own.
    """
    if database_roles.is_standby(pod):
        return []
    sources = (each.get("persistentVolumeClaim") for each in pod["spec"].get("volumes") or ())
    return [meta.join_key(meta.namespace(pod), each["claimName"]) for each in sources if each]


def followers(pods: Iterable[Object]) -> list[Object]:
    """Return the pods that must be able to run on the node to which their volumes move.

    A pod and its replacement count once.
    """
    living = [pod for pod in pods if is_blocked(pod) or pod_state.is_active(pod)]
    # The finished pods of Jobs have not run together, and one of them stands for the next.
    lasting = [pod for pod in living if not _is_done(pod)] or living[:1]
    return [pod for pod in lasting if pod_state.node_name(pod)] or lasting


def _is_done(pod: Object) -> bool:
    return pod_state.is_finished(pod) and pod["spec"].get("restartPolicy") != "Always"


def _may_run(pod: Object, node: Object) -> bool:
    taints = node_selection.taints_of(node, node_selection.NO_SCHEDULE, node_selection.NO_EXECUTE)
    tolerations = node_selection.tolerations(pod["spec"])
    selection = node_selection.node_selection(pod["spec"])
    return selection.matches(meta.name(node), meta.labels(node)) and all(
        node_selection.tolerates(tolerations, taint) or taint["key"].startswith(PASSING_TAINTS)
        for taint in taints
    )
