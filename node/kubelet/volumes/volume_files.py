"""The files of a volume that is made from objects: configMap, secret, downwardAPI, projected. Pure.

configMap settings {a: "1", b: "2"}, items [{key: a, path: conf/a}]   ->  conf/a with "1"
"""

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass, replace

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers import downward, references, security_context
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import (
    CONFIG_MAP,
    SECRET,
    MissingReferenceError,
    Reference,
    Sources,
)
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.volumes import trust_bundles

DEFAULT_MODE = 0o644
FILES_FEW = 200
"""As many files as take a few hundredths of a second to write."""
_FILE_BYTES = 16 << 10
"""So many bytes cost about as much as one more file."""
MISSING_KEY = {
    CONFIG_MAP: "configmap references non-existent config key",
    SECRET: "references non-existent secret key",
}


@dataclass(frozen=True, slots=True)
class VolumeFile:
    """One file: its path inside the volume, what is in it, and its permission bits."""

    path: str
    content: bytes
    mode: int
    owner: int | None = None


def has_files(volume: Object) -> bool:
    """Whether the volume is one whose files are made from objects."""
    return any(kind in volume for kind in ("configMap", "secret", "downwardAPI", "projected"))


def nested_files(pod: Object, spec: Object) -> list[str]:
    """Return the paths at which a container mounts a key of one such volume inside another."""
    names = {each["name"] for each in pod["spec"].get("volumes") or () if has_files(each)}
    mounts = [each for each in spec.get("volumeMounts") or () if each["name"] in names]
    outer = tuple(each["mountPath"].rstrip("/") + "/" for each in mounts)
    inner = [each["mountPath"].rstrip("/") for each in mounts if each.get("subPath")]
    return [path for path in inner if path.startswith(outer)]


def files(pod: Object, volume: Object, sources: Sources, facts: PodFacts) -> list[VolumeFile]:
    """Return the files that `volume` must hold. Raises MissingReferenceError for a missing
    source.
    """
    if "projected" in volume:
        projected = volume["projected"]
        mode = projected.get("defaultMode", DEFAULT_MODE)
        parts: Iterator[VolumeFile] = (
            file
            for source in projected.get("sources") or []
            for file in _of_source(pod, source, mode, sources, facts)
        )
    else:
        holder = next(
            volume[kind] for kind in ("configMap", "secret", "downwardAPI") if kind in volume
        )
        mode = holder.get("defaultMode", DEFAULT_MODE)
        parts = _of_source(pod, volume, mode, sources, facts)
    found: dict[str, VolumeFile] = {}
    contents: dict[bytes, bytes] = {}  # Files with the same content share its memory.
    for file in parts:
        # Where two sources give the same path the later one wins, as in upstream.
        path = _checked(volume, file).path
        found[path] = replace(
            file, path=path, content=contents.setdefault(file.content, file.content)
        )
    return list(found.values())


def is_much(pod: Object, sources: Sources) -> bool:
    """Whether setting up the pod's volumes may write too many files or bytes for an event loop."""
    sizes = {
        key: sum(
            1 + len(value) // _FILE_BYTES
            for field in ("data", "binaryData")
            for value in (found.get(field) or {}).values()
        )
        for key, found in sources.objects.items()
    }
    notes = sum(map(len, meta.annotations(pod).values())) // _FILE_BYTES
    total = 0
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume, *((volume.get("projected") or {}).get("sources") or ())):
            size = sum(sizes.get((one.kind, one.name), 0) for one in references.of_volume(source))
            total += 1 + size
            for holder in filter(None, map(source.get, ("configMap", "secret", "downwardAPI"))):
                for item in holder.get("items") or ():
                    total += 1 + item["path"].count("/") + max(size, notes)
    return total > FILES_FEW


def _of_source(
    pod: Object, source: Object, mode: int, sources: Sources, facts: PodFacts
) -> Iterator[VolumeFile]:
    if "configMap" in source:
        holder = source["configMap"]
        reference = Reference(CONFIG_MAP, holder.get("name", ""), bool(holder.get("optional")))
        yield from _of_entries(holder, reference, mode, sources)
    elif "secret" in source:
        holder = source["secret"]
        name = holder.get("secretName") or holder.get("name", "")
        reference = Reference(SECRET, name, bool(holder.get("optional")))
        yield from _of_entries(holder, reference, mode, sources)
    elif "downwardAPI" in source:
        for item in source["downwardAPI"].get("items") or []:
            text = _downward_text(pod, item, facts)
            yield VolumeFile(item["path"], text.encode(), item.get("mode", mode))
    elif "serviceAccountToken" in source:
        holder = source["serviceAccountToken"]
        token = sources.tokens.get(references.token_reference(holder))
        if token is None:
            raise MissingReferenceError("no service account token is available")
        yield _restrict_access(pod, VolumeFile(holder["path"], token.encode(), mode))
    elif "clusterTrustBundle" in source:
        holder = source["clusterTrustBundle"]
        yield _restrict_access(
            pod, VolumeFile(holder["path"], trust_bundles.anchors(holder, sources), mode)
        )
    elif "podCertificate" in source:
        for file in _of_certificate(source["podCertificate"], mode, sources):
            yield _restrict_access(pod, file)
    else:
        kind = next(iter(source), "nothing")
        raise MissingReferenceError(f"projected source {kind} is not supported by this node")


def _restrict_access(pod: Object, file: VolumeFile) -> VolumeFile:
    """Restrict a credential file to the pod's user or fsGroup, if the spec names one."""
    specs = pod_spec.all_containers(pod)
    users = {security_context.effective(pod, spec).get("runAsUser") for spec in specs}
    owner = users.pop() if len(users) == 1 else None
    if owner is None and "fsGroup" not in (pod["spec"].get("securityContext") or {}):
        return file
    return replace(file, mode=0o600, owner=owner)


def _of_certificate(holder: Object, mode: int, sources: Sources) -> Iterator[VolumeFile]:
    issued = sources.certificates.get(references.certificate_reference(holder))
    if issued is None:
        raise MissingReferenceError(
            f"no certificate has been issued by the signer {holder['signerName']}"
        )
    for field, content in (
        ("credentialBundlePath", issued.key + issued.chain),
        ("keyPath", issued.key),
        ("certificateChainPath", issued.chain),
    ):
        if path := holder.get(field):
            yield VolumeFile(path, content, mode)


def _of_entries(
    holder: Object, reference: Reference, mode: int, sources: Sources
) -> Iterator[VolumeFile]:
    data = sources.data(reference) or {}
    items = holder.get("items")
    if not items:
        for key, value in data.items():
            yield VolumeFile(key, value, mode)
        return
    for item in items:
        if item["key"] in data:
            yield VolumeFile(item["path"], data[item["key"]], item.get("mode", mode))
        elif not reference.optional:
            raise MissingReferenceError(f"{MISSING_KEY[reference.kind]}: {item['key']}")


def _downward_text(pod: Object, item: Object, facts: PodFacts) -> str:
    try:
        if "fieldRef" in item:
            return downward.field_value(pod, item["fieldRef"]["fieldPath"], facts)
        return downward.resource_value(pod, item["resourceFieldRef"], "", facts)
    except ValueError as error:
        raise MissingReferenceError(f"downwardAPI item {item['path']}: {error}") from None


def _checked(volume: Object, file: VolumeFile) -> VolumeFile:
    parts = file.path.split("/")
    if file.path.startswith("/") or ".." in parts or parts[0].startswith(".."):
        raise MissingReferenceError(
            f'volume "{volume["name"]}": path "{file.path}" would leave the volume'
        )
    return replace(file, path=posixpath.normpath(file.path))
