"""Claims without a volume, and volumes on nodes that are down."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from podling.diagnosis import missing_classes, volume_safety, wording
from podling.diagnosis.findings import Finding
from podling.diagnosis.local_volumes import Volume
from podling.diagnosis.pods import nodes, references
from podling.diagnosis.pods.case import CERTAIN, LIKELY, Case, listing
from podling.kube import kinds
from podling.kube.objects import label_selectors, meta, own_volumes, pod_state, volumes
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import State

PROVISIONING_SECONDS: Final = 60
_NODE_KEYS: Final = ("kubernetes.io/hostname", "metadata.name")
_BY_HAND: Final = "kubernetes.io/no-provisioner"


def pinned_node(volume: Object) -> str:
    """Return the only node that can use a PersistentVolume, or "" if it is tied to none."""
    required = ((volume.get("spec") or {}).get("nodeAffinity") or {}).get("required") or {}
    allowed: set[str] = set()
    for term in required.get("nodeSelectorTerms") or ():
        rules = (*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ()))
        naming = [one for one in rules if one["key"] in _NODE_KEYS and one["operator"] == "In"]
        if not naming:
            return ""
        allowed |= set.intersection(*(set(one.get("values") or ()) for one in naming))
    return allowed.pop() if len(allowed) == 1 else ""


def on_absent_node(case: Case) -> Finding | None:
    """Explain a pod that cannot leave, or cannot come to, the node that has its volume."""
    facts, is_placed = case.facts, bool(pod_state.node_name(case.pod))
    for name, claim in _claims(case):
        bound = facts.in_namespace(kinds.PERSISTENT_VOLUME, "").get(_volume_name(claim))
        if not (pinned := pinned_node(bound or {})):
            continue
        node = _with_hostname(case, pinned)
        pinned = meta.name(node) or pinned
        waits, own = f"waits for {pinned}, which has its volume", Volume.of(bound or {})
        evidence = [f"The data of the claim {name} is only on that node."]
        if own and (own.standby or own.holder):
            spare = f"standby on {own.standby}" if own.standby else f"copy on {own.holder}"
            evidence = [f"The claim {name} has a {spare}; see: podling volume list"]
        if own and own.target and not is_placed:
            waits, evidence = f"waits for its volume, which is moving to {own.target}", []
            remedy = "Wait for the move to end; see: podling volume list"
            if case.age < PROVISIONING_SECONDS:
                return None
        elif nodes.is_down(node) or (not node and pinned in facts.machines):
            remedy = nodes.start(facts, pinned)
        elif is_placed or case.age < LIKELY:
            continue
        elif not node:
            waits += " but is not in the cluster"
            shown = wording.kubectl("", "describe", "pv", _volume_name(claim))
            remedy = f"Add that node, or give the claim another volume; see: {shown}"
            if own and own.record:
                remedy = volume_safety.after_removal(own)
        elif nodes.is_cordoned(node):
            waits, remedy = f"{waits} but is cordoned", nodes.uncordon(pinned)
        else:
            continue
        found = case.finding("volume-node", waits, remedy, evidence)
        if case.subject.kind == kinds.STATEFUL_SET.kind:  # Each of its pods has its own volume.
            return replace(found, summary=f"{meta.key(case.pod)} {waits}.")
        return found
    return None


def unfit(case: Case) -> Finding | None:
    """Explain a pod whose node does not have the data of its volume."""
    for name, claim in _claims(case):
        bound = case.facts.in_namespace(kinds.PERSISTENT_VOLUME, "").get(_volume_name(claim))
        if bound and (own := Volume.of(bound)) and own.state is State.UNFIT:
            predicate = f'cannot mount its claim "{name}", because {own.owner} lacks its data'
            if not pod_state.is_ready(case.pod):
                return case.finding("volume-data", predicate, volume_safety.without_data(own))
    return None


def can_reach(case: Case, node: Object) -> bool:
    """Whether the pod could use its bound volumes on a node."""
    known = case.facts.in_namespace(kinds.PERSISTENT_VOLUME, "")
    bound = filter(None, (known.get(_volume_name(claim)) for _, claim in _claims(case)))
    return all(volumes.is_reachable(each, meta.name(node), meta.labels(node)) for each in bound)


def _with_hostname(case: Case, name: str) -> Object:
    labeled = (n for n in case.facts.all(kinds.NODE) if meta.labels(n).get(_NODE_KEYS[0]) == name)
    return nodes.named(case.facts, name) or next(labeled, {})


def _claims(case: Case) -> Iterator[tuple[str, Object]]:
    """Yield the name of each claim of the pod, and the claim or {}."""
    known = case.facts.in_namespace(kinds.PERSISTENT_VOLUME_CLAIM, case.subject.namespace)
    for _, name in volumes.claims_of(case.pod):
        yield name, known.get(name) or {}


def _volume_name(claim: Object) -> str:
    return (claim.get("spec") or {}).get("volumeName") or ""


def unusable_claim(case: Case) -> Finding | None:
    if case.age < CERTAIN:
        return None
    for name, claim in _claims(case):
        if not claim:
            return references.missing(case, kinds.PERSISTENT_VOLUME_CLAIM, name)
        phase = (claim.get("status") or {}).get("phase")
        if phase != "Bound" and case.facts.age(claim) >= CERTAIN and (why := _unbound(case, claim)):
            remedy = f"{why[1]}; see: {case.kubectl('describe', 'pvc', name)}"
            return case.finding("unbound-claim", f'waits for its claim "{name}": {why[0]}', remedy)
    return None


def _unbound(case: Case, claim: Object) -> tuple[str, str] | None:
    """Return why a claim has no volume, and what to do."""
    facts, wanted = case.facts, volumes.class_of(claim)
    known = facts.in_namespace(kinds.PERSISTENT_VOLUME, "")
    again = "create the claim again"
    if (named := _volume_name(claim)) and named not in known:
        return f"its volume {named} does not exist", f"Create that PersistentVolume, or {again}"
    classes = facts.in_namespace(kinds.STORAGE_CLASS, "")
    candidates = [known[named]] if named else [v for v in known.values() if _is_meant(v, wanted)]
    if not candidates and (lacking := missing_classes.storage_class(wanted, facts.all)):
        return lacking, missing_classes.STORAGE_REMEDY
    if named or classes.get(wanted, {}).get("provisioner", _BY_HAND) == _BY_HAND:
        reasons = [_mismatch(each, claim) for each in candidates]
        if not all(reasons):
            return None
        if not (reasons or wanted):
            why = "it names no StorageClass, and no volume was made for it by hand"
            return why, f"Create a PersistentVolume, or {again} without an empty storageClassName"
        why = "; ".join(reasons[:3]) or f"there is no free PersistentVolume of the class {wanted}"
        return why, f"Create a PersistentVolume that fits, or {again} with other settings"
    failures = [one for one in facts.warnings(claim) if one.get("reason") == "ProvisioningFailed"]
    if failures and case.age >= LIKELY:
        remedy = f"Correct what that message names, or {again} with other settings"
        if own_volumes.SHARED in (message := failures[0].get("message", "")):
            remedy = f"Use ReadWriteOnce or the StorageClass podling-shared, and {again}"
        return message, remedy
    is_asked = any(key.endswith("/storage-provisioner") for key in meta.annotations(claim))
    if is_asked and case.age >= PROVISIONING_SECONDS:
        why = f"the provisioner {classes[wanted]['provisioner']} has made no volume"
        return why, f"Install that provisioner, or {again} with another class"
    return None


def _is_meant(volume: Object, storage_class: str) -> bool:
    is_bound = (volume.get("status") or {}).get("phase") == "Bound"
    return volumes.class_of(volume) == storage_class and not is_bound


def _mismatch(volume: Object, claim: Object) -> str:
    """Say why a claim cannot have a volume, or return "" if it can."""
    name, holder = meta.name(volume), volume["spec"].get("claimRef")
    if holder and not volumes.belongs_to(volume, claim):
        return f"the volume {name} is kept for another or a former claim, {holder.get('name')}"
    if (has := volumes.capacity(volume)) < (needs := volumes.requested(claim)):
        return f"it asks for {needs}, but the volume {name} has {has}"
    asked, offered = claim["spec"].get("accessModes") or (), volume["spec"]["accessModes"]
    if lacking := set(asked) - set(offered):
        return f"it asks for {listing(lacking)}, but the volume {name} offers {listing(offered)}"
    if why := volumes.mismatch(volume, claim):
        return f"the volume {name} does not fit ({why})"
    selector = claim["spec"].get("selector")
    if selector and not label_selectors.readable(selector).matches(meta.labels(volume)):
        return f"its selector does not match the volume {name}"
    return ""
