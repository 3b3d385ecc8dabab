"""Validates requests independently of the store's contents (etcd:
server/etcdserver/api/v3rpc/key.go).

The member that receives a request runs these checks before anything is proposed.
"""

from collections.abc import Sequence

from podling.controlplane.store import errors
from podling.controlplane.store.machine.key_ranges import KeyRanges
from podling.controlplane.store.requests import (
    DeleteRangeRequest,
    Operation,
    PutRequest,
    RangeRequest,
    TxnRequest,
)

LISTS = 16
"""Number of full lists that a whole transaction may add up to, including its nested
transactions.
"""


def check_range(request: RangeRequest) -> None:
    """Validate a range request. Raises EmptyKey."""
    if not request.key:
        raise errors.EmptyKey


def check_put(request: PutRequest) -> None:
    """Validate a put request. Raises EmptyKey, ValueProvided or LeaseProvided."""
    if not request.key:
        raise errors.EmptyKey
    if request.ignore_value and request.value:
        raise errors.ValueProvided
    if request.ignore_lease and request.lease:
        raise errors.LeaseProvided


def check_delete_range(request: DeleteRangeRequest) -> None:
    """Validate a delete request. Raises EmptyKey."""
    if not request.key:
        raise errors.EmptyKey


def check_txn(request: TxnRequest, max_ops: int) -> None:
    """Validate a transaction. Raises TooManyOps, DuplicateKey, or the error of an invalid
    operation.

    `max_ops` limits each list of the request. A nested transaction gets what its parent left over,
    which limits the depth too. Wide lists at every depth could still add up to far more than can be
    applied at once, so, unlike in etcd, the total is limited to `LISTS` times `max_ops`.
    """
    _check_operations(request, max_ops, LISTS * max_ops)
    for branch in (request.success, request.failure):
        # One operation cannot conflict with itself, and an API server sends no more.
        if len(branch) > 1 or (branch and isinstance(branch[0], TxnRequest)):
            _written(branch)


def _check_operations(request: TxnRequest, max_ops: int, in_all: int) -> int:
    """Check a transaction's lists recursively, and return how much of the total budget `in_all` is
    left.
    """
    lists = (request.compare, request.success, request.failure)
    most = max(map(len, lists))
    in_all -= sum(map(len, lists))
    if most > max_ops or in_all < 0:
        raise errors.TooManyOps
    if not all(compare.key for compare in request.compare):
        raise errors.EmptyKey
    for operation in (*request.success, *request.failure):
        if isinstance(operation, PutRequest):
            check_put(operation)
        elif isinstance(operation, RangeRequest):
            check_range(operation)
        elif isinstance(operation, DeleteRangeRequest):
            check_delete_range(operation)
        else:
            in_all = _check_operations(operation, max_ops - most, in_all)
    return in_all


def _written(operations: Sequence[Operation]) -> tuple[set[bytes], KeyRanges]:
    """Return the keys that a branch puts and the ranges that it deletes, including nested
    transactions.

    Raises DuplicateKey if a key would be put twice, or put and deleted. The two branches of a
    nested transaction exclude each other, so both may put a key, and one may put what the other
    deletes. As in etcd, a nested transaction's deletes conflict only with what follows it; the
    store copes with a key that is changed twice. (etcd overlooks a delete without an upper bound
    here, so some transactions that we refuse crash an etcd server.)
    """
    puts: set[bytes] = set()
    deletions = KeyRanges(
        (each.key, each.range_end) for each in operations if isinstance(each, DeleteRangeRequest)
    )
    for each in operations:
        if isinstance(each, TxnRequest):
            then_puts, then_deletions = _written(each.success)
            else_puts, else_deletions = _written(each.failure)
            _add(puts, then_puts | else_puts, deletions)
            deletions.update(then_deletions)
            deletions.update(else_deletions)
    for each in operations:
        if isinstance(each, PutRequest):
            _add(puts, {each.key}, deletions)
    return puts, deletions


def _add(puts: set[bytes], more: set[bytes], deletions: KeyRanges) -> None:
    if not puts.isdisjoint(more) or any(map(deletions.covers, more)):
        raise errors.DuplicateKey
    puts |= more
