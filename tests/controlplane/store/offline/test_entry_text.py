"""How `podling store` shows the commands in a log."""

from podling.controlplane.store.offline.entry_text import describe_command
from podling.controlplane.store.requests import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)


def test_a_transaction_shows_its_conditions_and_branches_but_no_value():
    conditions = [
        Compare(b"a", CompareTarget.VALUE, CompareResult.EQUAL, b"hunter2"),
        Compare(b"a", CompareTarget.LEASE, CompareResult.NOT_EQUAL, 255, b"c"),
    ]
    success = [PutRequest(b"a", b"hunter22"), DeleteRangeRequest(b"b")]
    assert describe_command(TxnRequest(conditions, success, [RangeRequest(b"a")])) == (
        "txn if value of a = (7 bytes) and lease of [a, c) != ff "
        "then put a (8 bytes), delete b else range a"
    )
    assert describe_command(TxnRequest()) == "txn nothing"
