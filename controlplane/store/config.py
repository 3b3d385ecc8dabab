"""Configuration of a store. Durations are in seconds, sizes in bytes."""

from dataclasses import dataclass

from podling.controlplane.store.machine import commands
from podling.controlplane.store.machine.auth import tokens

DEFAULT_QUOTA = 2 * 1024**3
NO_QUOTA = 2**63 - 1
CLUSTER_HISTORY_BYTES = 128 * 1024**2
"""The `history_bytes` of a cluster's own store, which has no operator."""


@dataclass(frozen=True, slots=True)
class StoreConfig:
    """The store's limits and intervals. The defaults are etcd's wherever it has the same
    setting.
    """

    max_request_bytes: int = 1536 * 1024
    """Largest replicated command (etcd: --max-request-bytes)."""
    max_txn_ops: int = 128
    """Most operations in each list of a transaction (etcd: --max-txn-ops); 16 times as many in
    total.
    """
    quota_bytes: int = 0
    """Size beyond which only deletes and compaction are accepted (etcd: --quota-backend-bytes). 0
    means the default of 2 GiB, and a negative value means no quota.
    """
    max_pending_bytes: int = 4 * 1024**2
    """Most bytes buffered for one slow watcher. Beyond that, it reads from the history later."""
    request_timeout: float = 7.0
    """The timeout of a read or write."""
    min_lease_ttl: int = 2
    """Shortest TTL that a lease is granted. It must exceed the election timeout, or no client could
    renew in time when the leader changes.
    """
    housekeeping_interval: float = 0.5
    """Time between checks for expired leases and compacted history (etcd: 500 ms)."""
    progress_interval: float = 600.0
    """Time between progress notifications to an idle watch that requested them."""
    command_version: int = commands.VERSION
    """The newest command version that this member understands. A lower value than the release's own
    makes it behave like a member that has not been upgraded yet.
    """
    token_ttl: float = tokens.TTL
    """Time for which a token stays valid after its last use (etcd: --auth-token-ttl)."""
    bcrypt_cost: int = 10
    """The bcrypt cost of hashing a password; each step doubles the work (etcd: --bcrypt-cost)."""
    corrupt_check_interval: float = 0.0
    """Time between the leader's checks that all members have the same keys (etcd:
    --corrupt-check-time); 0 turns them off.
    """
    max_unapplied: int = 5000
    """Most committed but unapplied entries before new proposals are refused, as in etcd."""
    max_reads: int = 10_000
    """Most linearizable reads that may wait for the leader's confirmation."""
    history_bytes: int = 0
    """Size of replaced and deleted values beyond which the leader compacts the older ones. Such a
    store also disarms NOSPACE once it has room again. With 0, both are left to an operator, as in
    etcd.
    """

    @property
    def quota(self) -> int:
        """The effective quota in bytes, with the special values of `quota_bytes` resolved."""
        return NO_QUOTA if self.quota_bytes < 0 else self.quota_bytes or DEFAULT_QUOTA
