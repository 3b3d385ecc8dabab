"""The interface that the API server needs from a store, as plain values in etcd's terms.

All implementations pass one contract suite: `EtcdStorage` is a client of any etcd v3, and
`podling.programs.adapters` connects Podling's own store. The calls map to the requests that
kube-apiserver sends to etcd (k8s.io/apiserver/pkg/storage/etcd3), so any etcd-compatible store
works.

A write that raises `OutcomeUnknown` may have happened, or may still happen. It is never repeated
here, because only the caller knows whether that is safe.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

TRANSACTION_MAX = 128
"""Keys that one transaction may write: etcd's default for --max-txn-ops."""
ENCRYPTED = b"k8s:enc:"
"""The beginning of every encrypted value. In a list, it marks one that could not be decrypted."""
FAULTS, FAULTS_END = b"/podling/faults/v1/", b"/podling/faults/v10"
"""The range of the keys of fault rules, which has the number of their format."""


class KeyValue(NamedTuple):
    """One key at one revision (etcd's mvccpb.KeyValue)."""

    key: bytes
    value: bytes
    create_revision: int
    """Revision of the write that created the key."""
    mod_revision: int
    """Revision of the write that gave it this value; Kubernetes' resourceVersion."""
    version: int
    """The number of writes to the key since it was created, starting at 1."""
    lease: int
    """The lease with which the key expires; 0 for none."""


class GetResult(NamedTuple):
    kv: KeyValue | None
    revision: int
    """The store's revision at the time of the response."""


class ListResult(NamedTuple):
    kvs: Sequence[KeyValue]
    """The key-value pairs, in ascending key order."""
    total: int
    """Keys in the whole range, whatever the limit."""
    revision: int
    """The store's current revision, even if an older one was read."""


class Put(NamedTuple):
    """The write of one key in a transaction."""

    key: bytes
    value: bytes
    expected_revision: int
    """The mod_revision that the key must have; 0 means that it must not exist."""
    lease: int = 0


class Guard(NamedTuple):
    """A further condition of a write: another key has the mod_revision `revision`."""

    key: bytes
    revision: int


class WriteResult(NamedTuple):
    succeeded: bool
    """False if a key's mod_revision was not the expected one; then nothing changed."""
    revision: int
    """The revision of the write or, if it failed, the store's current revision."""
    current: KeyValue | None
    """After a failure, the key's current value (None if it is absent). After a successful delete,
    the deleted value. Otherwise None.
    """


class Event(NamedTuple):
    """One change of one key."""

    kv: KeyValue
    """After a put: the new state. After a delete: key and mod_revision only, value empty."""
    previous: KeyValue | None
    """The state before; None if the key did not exist."""
    deleted: bool


@dataclass(frozen=True, slots=True)
class WatchBatch:
    """A batch of watch events: all undelivered ones up to and including `revision`.

    Events are ordered by revision, then by operation, and a revision is never split. An empty batch
    reports progress: everything up to `revision` has been delivered.
    """

    events: Sequence[Event]
    revision: int


class StorageError(Exception):
    """The base class of store failures. Nothing was changed, unless a subclass says otherwise."""


class Compacted(StorageError):
    """The requested revision is compacted; `compact_revision` is the oldest available."""

    def __init__(self, compact_revision: int) -> None:
        super().__init__(f"revision compacted, the oldest available is {compact_revision}")
        self.compact_revision = compact_revision


class FutureRevision(StorageError):
    """The requested revision is in the future."""


class Unavailable(StorageError):
    """No quorum or no leader right now; nothing was written. Try again."""


class OutcomeUnknown(StorageError):
    """The write timed out: it may have happened or may still happen."""


class TooManyRequests(StorageError):
    """The store has too many proposals in flight; nothing was written. Try again later."""


class TooLarge(StorageError):
    """The request exceeds the store's size limit."""


class NoSpace(StorageError):
    """The store is over its quota and rejects writes until space is freed."""


class Deposed(StorageError):
    """The writer was a leader, and no longer holds its Lease."""


class Undecryptable(StorageError):
    """A key for encryption at rest is wrong or missing, or its KMS plugin does not respond."""


class Watch(Protocol):
    """One watch: iterate it for batches, `close()` when done.

    Iteration raises `Compacted` if history was compacted before it was read, and `Unavailable` when
    the store goes away; it ends when closed. A watch that is not read in time is bounded by its
    implementation, which then ends it with `TooManyRequests`.
    """

    def __aiter__(self) -> AsyncIterator[WatchBatch]: ...

    async def request_progress(self) -> None:
        """Request a batch, possibly empty, whose revision is at least the store's current one."""

    async def close(self) -> None: ...


class Storage(Protocol):
    """Linearizable reads and compare-and-swap writes over a flat, ordered space of keys."""

    async def get(self, key: bytes) -> GetResult:
        """Read a key. The result also carries the store's current revision."""

    async def list(
        self, start: bytes, end: bytes, *, limit: int = 0, revision: int = 0
    ) -> ListResult:
        """The keys in [start, end), at most `limit` of them (0: all), as of `revision` (0: now).

        Raises Compacted or FutureRevision.
        """

    async def put(
        self,
        key: bytes,
        value: bytes,
        *,
        expected_revision: int,
        lease: int = 0,
        patient: bool = False,
        guard: Guard | None = None,
    ) -> WriteResult:
        """Write if the key's mod_revision is `expected_revision` (0: it must not exist).

        A `patient` write may be delayed by a fraction of a second, to be batched with others.
        """

    async def put_all(self, puts: Sequence[Put], guard: Guard | None = None) -> int:
        """Write at most `TRANSACTION_MAX` keys in one transaction, and return its revision.

        Returns 0 and changes nothing if a key was not at its expected revision.
        """

    async def delete(
        self, key: bytes, *, expected_revision: int, guard: Guard | None = None
    ) -> WriteResult:
        """Delete if the key's mod_revision is `expected_revision`."""

    async def watch(self, start: bytes, end: bytes, *, after_revision: int) -> Watch:
        """Watch the keys in [start, end) for what happens after `after_revision`.

        Raises Compacted if that is already gone.
        """

    async def grant_lease(self, ttl: int) -> int:
        """A new lease of at least `ttl` seconds, which is never renewed; returns its id."""

    async def compact(self, revision: int) -> None:
        """Compact history before `revision`. Doing so twice, or late, is no error."""
