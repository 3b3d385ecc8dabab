"""The format in which a node records the objects that its proxies and DNS need. Pure.

It is gzip, for the checksum, around `{"version": 1, "owner": "...", "sources": {NAME: [OBJECT]}}`.
Only named fields are kept, because pods and annotations often contain passwords.
"""

import gzip
import zlib
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.annotation_values import LISTENING
from podling.kube.objects.meta import Object
from podling.kube.objects.service_annotations import (
    ALIASES,
    ALL_PORTS,
    FALLBACK,
    FENCED,
    HOST_PORTS,
)
from podling.proxy.mesh import names

VERSION = 1
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def _fields(*whole: str, **partly: Object) -> Object:
    return dict.fromkeys(whole) | partly


_METADATA = _fields("name", "namespace", "uid", "labels", "creationTimestamp", "deletionTimestamp")
_CONTAINER = _fields("ports", "restartPolicy")
_POD_SPEC = _fields(
    "nodeName",
    "hostNetwork",
    "serviceAccountName",
    containers=_CONTAINER,
    initContainers=_CONTAINER,
)
FIELDS = {
    kinds.SERVICE: _fields("spec", "status"),
    kinds.ENDPOINT_SLICE: _fields("addressType", "endpoints", "ports"),
    kinds.INGRESS: _fields("spec"),
    kinds.INGRESS_CLASS: _fields("spec"),
    kinds.NETWORK_POLICY: _fields("spec"),
    kinds.NAMESPACE: _fields(),
    kinds.NODE: _fields(spec=_fields("podCIDRs"), status=_fields("addresses")),
    kinds.POD: _fields(spec=_POD_SPEC, status=_fields("podIP", "phase")),
}
_ANNOTATION_PREFIXES: dict[Kind, str | tuple[str, ...]] = {
    kinds.SERVICE: (names.PREFIX, ALIASES, ALL_PORTS, FENCED, HOST_PORTS),
    kinds.ENDPOINT_SLICE: LISTENING,
    kinds.NETWORK_POLICY: FALLBACK,
    kinds.NAMESPACE: names.PREFIX,
    kinds.INGRESS: "",  # An annotation for any other controller may close an Ingress.
    kinds.INGRESS_CLASS: "ingressclass.kubernetes.io/",
}


class _Record(msgspec.Struct):
    version: int
    owner: str
    sources: dict[str, list[msgspec.Raw]]


def trim(kind: Kind, obj: Object) -> bytes:
    """Return the JSON of what is recorded of an object."""
    kept = _pick(obj, _fields("apiVersion", "kind", metadata=_METADATA) | FIELDS[kind])
    # An informer would keep the trimmed object if the API listed one of the same version.
    kept["metadata"]["resourceVersion"] = "0"
    kept["metadata"]["annotations"] = {
        name: value
        for name, value in meta.annotations(obj).items()
        if name.startswith(_ANNOTATION_PREFIXES.get(kind, ())) and name != LAST_APPLIED
    }
    return msgspec.json.encode(kept)


def _pick(value: Any, fields: Object | None) -> Any:
    if fields is None or value is None:
        return value
    if isinstance(value, list):
        return [_pick(each, fields) for each in value]
    return {name: _pick(value[name], inner) for name, inner in fields.items() if name in value}


def encode(owner: str, sources: Mapping[str, Iterable[bytes]]) -> bytes:
    raw = {name: list(map(msgspec.Raw, objects)) for name, objects in sources.items()}
    return gzip.compress(msgspec.json.encode(_Record(VERSION, owner, raw)), 0, mtime=0)


def decode(owner: str, content: bytes) -> dict[str, list[bytes]]:
    """Return the objects of each source. Raises ValueError if the record must not be used."""
    try:
        record = msgspec.json.decode(gzip.decompress(content), type=_Record)
    except (gzip.BadGzipFile, zlib.error, EOFError, msgspec.DecodeError) as error:
        raise ValueError(f"it is damaged: {error}") from None
    if record.version != VERSION:
        raise ValueError(f"it has format {record.version}, and only {VERSION} is known")
    if record.owner != owner:
        raise ValueError("it is from another cluster, or from before a restore or a reboot")
    return {name: list(map(bytes, objects)) for name, objects in record.sources.items()}
