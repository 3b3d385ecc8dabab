"""Each option of a read has its effect alone, also together with a limit."""

import pytest

from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import ranges
from podling.controlplane.store.machine.mvcc import Mvcc


@pytest.mark.parametrize(
    ("options", "keys", "plain"),
    [
        ({}, b"abcd", True),
        ({"keys_only": True}, b"abcd", True),
        ({"count_only": True}, b"", False),
        ({"min_mod_revision": 5}, b"acd", False),
        ({"max_mod_revision": 5}, b"ab", False),
        ({"min_create_revision": 4}, b"ab", False),
        ({"max_create_revision": 3}, b"cd", False),
        ({"sort_order": rq.SortOrder.DESCEND}, b"dcba", False),
        *(
            ({"sort_order": rq.SortOrder.ASCEND, "sort_target": target}, keys, False)
            for target, keys in zip(
                rq.SortTarget, [b"abcd", b"abdc", b"dcba", b"badc", b"cadb"], strict=True
            )
        ),
    ],
)
def test_a_limit_cuts_what_filters_and_sorting_leave(options, keys, plain):
    store = Mvcc()
    for pair in b"d0 c0 b4 a2 d3 c0 c1".split():
        store.put(pair[:1], pair[1:], 0)
        store.commit()
    for limit in range(-1, 6):
        request = rq.RangeRequest(b"a", b"z", limit, **options)
        found = ranges.execute(store, request)
        shown = keys[:limit] if limit > 0 else keys
        assert b"".join(kv.key for kv in found.kvs) == shown
        assert all(bool(kv.value) != request.keys_only for kv in found.kvs)
        assert (found.revision, found.more, found.total) == (8, shown != keys, 4)
        assert ranges.is_plain(request) == plain


def test_a_sort_target_alone_keeps_a_range_from_being_read_in_parts():
    assert not ranges.is_plain(rq.RangeRequest(b"a", b"z", sort_target=rq.SortTarget.MOD))
