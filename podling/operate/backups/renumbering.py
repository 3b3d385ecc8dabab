"""Gives stored objects the addresses of another network, in which each keeps its place. No I/O."""

import re
from collections.abc import Iterable, Iterator
from typing import Any

import orjson

from podling.cluster.errors import LauncherError
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.store.key_values import KeyValue
from podling.kube import protobuf

_EVERYTHING = ("metadata", "spec", "status", "subsets", "endpoints")
PARTS = {
    b"/registry/services/": _EVERYTHING,
    b"/registry/endpointslices/": _EVERYTHING,
    b"/registry/ipaddresses/": _EVERYTHING,
    b"/registry/servicecidrs/": _EVERYTHING,
    b"/registry/minions/": _EVERYTHING,
    b"/registry/networkpolicies/": ("spec",),
    b"/registry/gateway.networking.k8s.io/gateways/": ("spec", "status"),
    b"/registry/ingress/": ("status",),
    b"/registry/pods/": ("status",),
}
"""Where an address is known to be one of the cluster's. Elsewhere it is the user's own text."""
SERVER_LEASES = b"/registry/masterleases/"
NOT_THE_USERS = (
    b"/registry/events/",
    b"/registry/controllerrevisions/",
    b"/registry/replicasets/",
    b"/registry/minions/",
    b"/registry/leases/",
    b"/registry/pods/kube-system/",
    b"/registry/configmaps/kube-public/cluster-info",
)
"""History, and the objects that the cluster writes again by itself."""


class Renumbering:
    """The step from one /16 to another."""

    def __init__(self, old: str, new: str) -> None:
        self._old, self._new = old.removesuffix("0.0/16"), new.removesuffix("0.0/16")
        self._address = re.compile(rf"{re.escape(self._old)}(\d+\.\d+(/(1[6-9]|[23]\d))?)")
        self._mention = re.compile(rb"(?<![\d.])%b\d+\.\d" % re.escape(self._old).encode())

    def address(self, text: str) -> str:
        """Return the new form of an address or a range of the old network, and other text as is."""
        found = self._address.fullmatch(text)
        return self._new + found[1] if found else text

    def records(self, records: Iterable[KeyValue]) -> list[KeyValue]:
        """Return the records of a store, in the order of their keys. Raises LauncherError."""
        kept = (each for each in records if not each.key.startswith(SERVER_LEASES))
        return sorted(map(self._record, kept))

    def mentions(self, records: Iterable[KeyValue]) -> Iterator[str]:
        """Yield the objects that still name the old network, such as `configmaps/default/a`."""
        for each in records:
            is_suspect = not each.key.startswith(NOT_THE_USERS) and self._mention.search(each.value)
            if is_suspect and self._mention.search(_without_field_owners(each.value)):
                yield each.key.decode(errors="replace").removeprefix("/registry/")

    def _record(self, record: KeyValue) -> KeyValue:
        parts = next((PARTS[each] for each in PARTS if record.key.startswith(each)), None)
        if parts is None:
            return record
        obj = _decode(record)
        moved = obj | {part: self._value(obj[part]) for part in parts if part in obj}
        if moved == obj:
            return record
        key = record.key
        if moved["metadata"]["name"] != obj["metadata"]["name"]:  # as that of an IPAddress
            key = b"%b/%b" % (key.rpartition(b"/")[0], moved["metadata"]["name"].encode())
        return record._replace(key=key, value=encoded.dump(moved))

    def _value(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self._value(each) for key, each in value.items()}
        if isinstance(value, list):
            return list(map(self._value, value))
        return self.address(value) if isinstance(value, str) else value


def _decode(record: KeyValue) -> dict[str, Any]:
    is_protobuf = record.value.startswith(encoded.PROTOBUF_MAGIC)
    try:
        return dict(protobuf.decode(record.value) if is_protobuf else orjson.loads(record.value))
    except ValueError, TypeError:
        key = record.key.decode(errors="replace")
        raise LauncherError(f"{key} has addresses, but is encrypted or damaged") from None


def _without_field_owners(value: bytes) -> bytes:
    """The keys of `managedFields` repeat addresses, and the next write replaces them."""
    return re.sub(rb'"k:\{.*?\}"', b"", value)
