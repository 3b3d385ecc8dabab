"""Transactions that would change a key twice, or do too much, however they are nested."""

import time
from collections.abc import Callable
from contextlib import nullcontext

import pytest

from podling.controlplane.store import errors
from podling.controlplane.store.request_checks import check_txn
from podling.controlplane.store.requests import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    Operation,
    PutRequest,
    RangeRequest,
    TxnRequest,
    has_puts,
    is_read_only,
    is_serializable,
)

MAX_OPS = 128


def nested(
    make: Callable[[bytes], Operation], prefix: bytes, breadth: int, depth: int
) -> TxnRequest:
    """`breadth ** depth` operations on keys of their own that begin with `prefix`."""
    operations: list[Operation] = []
    for number in range(breadth):
        key = prefix + b"%02d" % number
        operations.append(nested(make, key, breadth, depth - 1) if depth > 1 else make(key))
    return TxnRequest((), operations, ())


def test_the_time_it_takes_grows_no_faster_than_the_transaction() -> None:
    """One of half a megabyte, for which the limit was raised, must not stop the event loop."""
    deletions = nested(DeleteRangeRequest, b"d", 25, 3)
    puts = nested(lambda key: PutRequest(key, b""), b"p", 25, 3)

    began = time.process_time()
    check_txn(TxnRequest((), (deletions, puts), ()), 20 * MAX_OPS)

    assert time.process_time() - began < 5


def test_a_put_of_what_was_deleted_is_found_however_deep_both_are() -> None:
    deletions = nested(DeleteRangeRequest, b"k", 10, 3)
    puts = nested(lambda key: PutRequest(key, b""), b"k09", 10, 2)

    with pytest.raises(errors.DuplicateKey):
        check_txn(TxnRequest((), (deletions, puts), ()), MAX_OPS)
    # What is deleted later is no matter, as in etcd.
    check_txn(TxnRequest((), (puts, deletions), ()), MAX_OPS)


def test_what_a_transaction_comes_to_is_bounded_however_it_is_nested() -> None:
    compare = Compare(b"c", CompareTarget.VERSION, CompareResult.EQUAL, 0)
    # 128 of the sixteen full lists, with itself.
    part = TxnRequest([compare] * 10, [RangeRequest(b"a")] * 50, [RangeRequest(b"b")] * 67)

    check_txn(TxnRequest((), (part,) * 16, ()), MAX_OPS)

    for more in (
        TxnRequest((compare,), (part,) * 16, ()),
        TxnRequest((), (*(part,) * 16, RangeRequest(b"a")), ()),
        TxnRequest((), (part,) * 16, (RangeRequest(b"a"),)),
        TxnRequest((), (part,) * 15, (part._replace(success=[*part.success, part]),)),
    ):
        with pytest.raises(errors.TooManyOps):
            check_txn(more, MAX_OPS)


PUT = PutRequest(b"a")
DELETE = DeleteRangeRequest(b"a")
READ = RangeRequest(b"a")
STALE = RangeRequest(b"a", serializable=True)
COMPARE = Compare(b"a", CompareTarget.VERSION, CompareResult.EQUAL, 0)


def everywhere(operations):
    """Return transactions with these operations in either branch, directly and nested."""
    direct = [TxnRequest(success=operations), TxnRequest(failure=operations)]
    return direct + [
        TxnRequest(**{side: [each]}) for side in ("success", "failure") for each in direct
    ]


@pytest.mark.parametrize(
    ("operations", "error"),
    [
        ([READ, PutRequest(b"")], errors.EmptyKey),
        ([READ, RangeRequest(b"")], errors.EmptyKey),
        ([READ, DeleteRangeRequest(b"")], errors.EmptyKey),
        ([TxnRequest([COMPARE, COMPARE._replace(key=b"")])], errors.EmptyKey),
        ([PUT._replace(value=b"1", ignore_value=True)], errors.ValueProvided),
        ([PUT._replace(lease=1, ignore_lease=True)], errors.LeaseProvided),
        ([PUT._replace(lease=1, ignore_value=True)], None),
        ([PUT._replace(value=b"1", ignore_lease=True)], None),
        ([PUT, PUT], errors.DuplicateKey),
        ([PUT, PutRequest(b"b"), PUT], errors.DuplicateKey),
        ([PUT, DELETE], errors.DuplicateKey),
        ([PUT, TxnRequest(success=[PUT])], errors.DuplicateKey),
        ([PUT, TxnRequest(failure=[PUT])], errors.DuplicateKey),
        ([PUT, TxnRequest(success=[DELETE])], errors.DuplicateKey),
        ([PUT, TxnRequest(failure=[DELETE])], errors.DuplicateKey),
        ([DELETE, TxnRequest(success=[PutRequest(b"b"), PUT])], errors.DuplicateKey),
        ([TxnRequest((), [PUT], [PUT])], None),
        ([TxnRequest((), [DELETE], [PUT])], None),
        ([DELETE, DELETE], None),
        ([READ, PUT], None),
    ],
)
def test_a_branch_is_checked_alike_wherever_it_is(operations, error):
    for txn in everywhere(operations):
        with pytest.raises(error) if error else nullcontext():
            check_txn(txn, MAX_OPS)


@pytest.mark.parametrize("inner", [TxnRequest([COMPARE] * 3), TxnRequest(failure=[READ] * 3)])
def test_a_nested_list_gets_what_its_parents_longest_list_leaves(inner):
    txn = TxnRequest([COMPARE] * 2, [inner])
    check_txn(txn, 5)
    with pytest.raises(errors.TooManyOps):
        check_txn(txn, 4)


@pytest.mark.parametrize(
    ("operations", "read_only", "puts", "serializable"),
    [
        ([], True, False, False),
        ([STALE, STALE], True, False, True),
        ([STALE, READ], True, False, False),
        ([READ, DELETE], False, False, False),
        ([READ, PUT], False, True, False),
    ],
)
def test_every_operation_decides_how_a_transaction_is_served(
    operations, read_only, puts, serializable
):
    for txn in everywhere(operations):
        assert (is_read_only(txn), has_puts(txn), is_serializable(txn)) == (
            read_only,
            puts,
            serializable,
        )
