"""Decides where a restore puts each volume, and tells the stored objects. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from podling.controlplane.apiserver.storage import encoded, interface
from podling.controlplane.store.key_values import KeyValue
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, volume_state
from podling.kube.objects.volumes import SELECTED_NODE
from podling.operate.backups.saved_volumes import CLAIMS, VOLUMES, Volume
from podling.operate.backups.used_images import PODS

NODES: Final = b"/registry/minions/"


@dataclass(slots=True)
class RestorePlan:
    filled: dict[str, str] = field(default_factory=dict)
    """The new directory of each volume to fill, by its directory in the backup."""
    kept: list[str] = field(default_factory=list)
    """The claims whose volumes are on this disk already."""
    left: list[str] = field(default_factory=list)
    """The claims whose volumes belong to machines that may join again, with newer data."""

    @property
    def moved(self) -> dict[str, str]:
        return {old: new for old, new in self.filled.items() if old != new}


def plan(
    volumes: Iterable[Volume], nodes: list[str], exists: Callable[[str], bool], *, is_alone: bool
) -> RestorePlan:
    """`nodes` are this machine's, and `is_alone` says that no machine can bring a volume back."""
    planned = RestorePlan()
    for volume in volumes:
        folder = volume.folder
        is_foreign = volume.node and volume.node not in nodes
        if exists(folder):
            planned.kept.append(volume.name)
        elif is_foreign and not is_alone:
            planned.left.append(volume.name)
        elif is_foreign and nodes:  # All go to one node, since a pod may need several.
            planned.filled[folder] = own_volumes.folder_on(nodes[0], folder)
        else:
            planned.filled[folder] = folder
    return planned


def rewritten(
    records: Iterable[KeyValue], moved: Mapping[str, str], absent: Iterable[str] = ()
) -> Iterator[KeyValue]:
    """Bind the moved volumes to their new node, and drop their old Nodes and the `absent` ones.

    What the former cluster noted about copies and moves goes too, since no disk fits it any more.
    """
    successors = {node: node for node in absent}  # Their pods without an owner are collected later.
    successors |= {own_volumes.node_of(old): own_volumes.node_of(new) for old, new in moved.items()}
    gone = {NODES + node.encode() for node in successors}
    for each in records:
        if each.key.startswith(VOLUMES):
            yield _volume(each, moved)
        elif each.key.startswith(CLAIMS) and moved:
            yield _claim(each, successors)
        elif each.key.startswith(PODS):
            yield from _pod(each, successors)
        elif each.key not in gone:
            yield each


def _pod(record: KeyValue, successors: Mapping[str, str]) -> Iterator[KeyValue]:
    """Drop an old node's pod if its owner makes a new one, and otherwise move it."""
    try:
        pod = encoded.load(kinds.POD, interface.KeyValue(*record))
    except encoded.Undecodable:
        yield record
        return
    is_held = volume_state.FINALIZER in meta.finalizers(pod)
    if is_held:
        pod["metadata"]["finalizers"].remove(volume_state.FINALIZER)
        if not meta.finalizers(pod) and pod["metadata"].get("deletionGracePeriodSeconds") == 0:
            return  # Nothing else has kept it.
    if (node := successors.get(pod["spec"].get("nodeName"))) is not None:
        pod["spec"]["nodeName"] = node
        if meta.controller_of(pod):
            return
    yield record._replace(value=encoded.dump(pod)) if is_held or node else record


def _volume(record: KeyValue, moved: Mapping[str, str]) -> KeyValue:
    try:
        volume = stored = encoded.load(kinds.PERSISTENT_VOLUME, interface.KeyValue(*record))
    except encoded.Undecodable:
        return record
    if volume_state.ANNOTATION in meta.annotations(volume):
        volume = volume_state.recorded(volume, None)
    if volume_state.owner(volume) and (
        folder := moved.get(own_volumes.folder(volume["spec"]["csi"]))
    ):
        node = own_volumes.node_of(folder)
        volume = own_volumes.relocated(volume, node, node)
    return record if volume is stored else record._replace(value=encoded.dump(volume))


def _claim(record: KeyValue, successors: Mapping[str, str]) -> KeyValue:
    try:
        claim = encoded.load(kinds.PERSISTENT_VOLUME_CLAIM, interface.KeyValue(*record))
        notes = claim["metadata"]["annotations"]
        notes[SELECTED_NODE] = successors[notes[SELECTED_NODE]]
    except encoded.Undecodable, KeyError:
        return record
    return record._replace(value=encoded.dump(claim))
