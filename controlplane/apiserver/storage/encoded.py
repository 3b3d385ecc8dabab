"""Converts between objects, the bytes in the store, and the bytes that clients get. Pure.

The store holds an object as JSON without its resourceVersion, which is the revision of the write
itself. Every value starts the same way, so the revision can be inserted without decoding:

    {"kind":"Pod","apiVersion":"v1","metadata":{"name":...          as stored
    {"kind":"Pod","apiVersion":"v1","metadata":{"resourceVersion":"42","name":...    as served

Values that a kube-apiserver wrote (protobuf, or JSON in another order) are decoded and encoded
again. The layout of keys and values is that of kube-apiserver's storage package.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

import orjson
from msgspec import Struct

from podling.controlplane.apiserver.storage.interface import KeyValue
from podling.kube import protobuf
from podling.kube.encoding import kept_json
from podling.kube.kinds import Kind
from podling.kube.objects.field_selectors import SelectableFields
from podling.kube.objects.meta import Object

PROTOBUF_MAGIC = b"k8s\0"
_NO_LABELS: Mapping[str, str] = {}
_TEXTS = frozenset((str,))


#: Normalizes a stored object in place to its schema, and sets its apiVersion.
Restore = Callable[[Object], None]


class Undecodable(ValueError):
    """A value in the store that is not a Kubernetes object."""


class Encoded(Struct, frozen=True):
    """One object at one revision, as JSON bytes, with the labels and fields that selectors use."""

    key: bytes
    """The object's key in the store."""
    revision: int
    value: bytes
    """The object as JSON, including its resourceVersion."""
    head: int
    """The offset of `"resourceVersion"` in `value`."""
    labels: Mapping[str, str]
    fields: Mapping[str, str]
    """The values of the kind's selectable fields."""
    stored: bytes = b""
    """The value in the store if it differs from what clients see; empty otherwise."""

    def __repr__(self) -> str:
        """Leave out the value, which may be a Secret."""
        return f"Encoded({self.key!r}, {self.revision})"

    def at(self, revision: int) -> bytes:
        """Return the JSON with another resourceVersion, as a DELETED event needs it."""
        rest = self.value.index(b'"', self.head + len(b'"resourceVersion":"')) + 1
        return b'%b"resourceVersion":"%d"%b' % (
            self.value[: self.head],
            revision,
            self.value[rest:],
        )

    def key_value(self) -> KeyValue:
        """Return the entry as a store value, with zero for its create revision, version and
        lease.
        """
        return KeyValue(self.key, self.stored or self.value, 0, self.revision, 0, 0)

    def decode(self) -> Object:
        """Decode the object into a new copy that the caller may modify."""
        decoded: Object = orjson.loads(self.value)
        return decoded


def dump(obj: Object) -> bytes:
    """The form in which the store keeps `obj`: resourceVersion and selfLink left out.

    Raises TypeError for values that JSON cannot express, such as integers beyond 64 bits.
    """
    metadata = dict(obj.get("metadata") or ())
    metadata.pop("resourceVersion", None)
    metadata.pop("selfLink", None)
    head = {"kind": obj["kind"], "apiVersion": obj["apiVersion"], "metadata": metadata}
    return kept_json.dumps({**head, **obj, **head})  # The first `head` gives the order.


def load(kind: Kind, kv: KeyValue, restore: Restore | None = None) -> Object:
    """Decode a stored value into an object with its resourceVersion. Raises Undecodable."""
    try:
        obj = (
            protobuf.decode(kv.value)
            if kv.value.startswith(PROTOBUF_MAGIC)
            else orjson.loads(kv.value)
        )
    except ValueError as error:
        raise Undecodable(f"{kv.key.decode(errors='replace')}: {error}") from error
    if not isinstance(obj, dict) or not isinstance(obj.get("metadata"), dict):
        raise Undecodable(f"{kv.key.decode(errors='replace')}: not an object with metadata")
    obj["metadata"]["resourceVersion"] = str(kv.mod_revision)
    if restore is None:
        obj["kind"], obj["apiVersion"] = kind.kind, kind.api_version
        return obj
    try:
        restore(obj)
    except Exception as error:
        text = f"{kv.key.decode(errors='replace')} cannot be converted to its schema: {error!r}"
        raise Undecodable(text) from error
    return obj


def encode(
    kind: Kind,
    selectable: SelectableFields,
    kv: KeyValue,
    restore: Restore | None = None,
    loaded: Object | None = None,
) -> Encoded:
    """Turn a stored value into a watch cache entry. Raises Undecodable.

    `loaded` is the result of `load`, where the caller has it already.
    """
    obj, stored = loaded or load(kind, kv, restore), b""
    if restore is not None and (shown := dump(obj)) != kv.value:
        kv, stored = kv._replace(value=shown), kv.value
    served, head = serve(kind, kv, obj)
    return Encoded(
        key=kv.key,
        revision=kv.mod_revision,
        value=served,
        head=head,
        labels=_labels(obj["metadata"].get("labels")),
        fields=selectable.values(obj),
        stored=stored,
    )


def _labels(given: Any) -> Mapping[str, str]:
    """Return the string entries of a stored label map, which may be malformed."""
    if type(given) is not dict:
        return _NO_LABELS
    if _TEXTS.issuperset(map(type, given.values())):
        return given
    return {name: value for name, value in given.items() if type(value) is str}


def serve(kind: Kind, kv: KeyValue, obj: Object | None = None) -> tuple[bytes, int]:
    """The JSON that clients see, and where in it `"resourceVersion"` begins.

    `obj` is the decoded value, where the caller has it already.
    """
    head = _head(kind.kind, kind.api_version)
    value = kv.value
    if not value.startswith(head):
        obj = obj if obj is not None else load(kind, kv)
        head, value = _head(obj["kind"], obj["apiVersion"]), dump(obj)
    start = len(head)
    comma = b"" if value.startswith(b"}", start) else b","
    version = b'"resourceVersion":"%d"' % kv.mod_revision
    return b"".join((head, version, comma, value[start:])), start


def is_current(kind: Kind, kv: KeyValue) -> bool:
    """Return whether Podling wrote a stored value, and in this version of the kind."""
    return kv.value.startswith(_head(kind.kind, kind.api_version))


@lru_cache(maxsize=1024)
def _head(kind: str, api_version: str) -> bytes:
    return f'{{"kind":"{kind}","apiVersion":"{api_version}","metadata":{{'.encode()
