"""Unions of ranges of keys, held against a set of all keys up to a length."""

import itertools
from random import Random

import pytest

from podling.controlplane.store.machine.key_ranges import KeyRanges, is_valid_range
from podling.controlplane.store.machine.mvcc import in_range
from tests.properties import examples

LETTERS = b"\0ab"
KEYS = [bytes(letters) for size in (1, 2, 3) for letters in itertools.product(LETTERS, repeat=size)]
SHORT = [key for key in KEYS if len(key) < 3]


def members(start: bytes, range_end: bytes) -> set[bytes]:
    return {key for key in KEYS if in_range(key, start, range_end)}


@pytest.mark.parametrize(
    ("key", "range_end", "valid"),
    [
        (b"a", b"", True),
        (b"a", b"b", True),
        (b"a", b"\0", True),
        (b"\0", b"\0", True),
        (b"", b"", False),
        (b"", b"\0", False),
        (b"b", b"a", False),
        (b"a", b"a", False),
    ],
)
def test_a_range_that_names_no_key_is_not_valid(key: bytes, range_end: bytes, valid: bool) -> None:
    assert is_valid_range(key, range_end) == valid


def test_ranges_that_touch_are_one_and_a_gap_is_a_gap() -> None:
    ranges = KeyRanges([(b"c", b"e"), (b"a", b"c"), (b"f", b"g"), (b"p", b""), (b"x", b"\0")])
    covered = [(b"a", b"e"), (b"b", b"d"), (b"f", b""), (b"p", b""), (b"x", b"\0"), (b"y", b"z")]
    open_ = [(b"a", b"f"), (b"e", b""), (b"d", b"g"), (b"p", b"q"), (b"p", b"\0"), (b"w", b"y")]
    assert all(ranges.covers(*each) for each in covered)
    assert not any(ranges.covers(*each) for each in open_)


RANGES = list(itertools.product(SHORT, [b"", *SHORT]))


@pytest.mark.parametrize("seed", range(examples(8)))
def test_it_covers_exactly_what_is_in_the_union(seed):
    rng = Random(seed)
    keys = {each: members(*each) for each in RANGES}
    for _ in range(60):
        granted = rng.sample(RANGES, rng.randrange(9))
        union = set().union(*map(keys.get, granted))
        ranges = KeyRanges(granted[::2])
        ranges.update(KeyRanges(granted[1::2]))
        for asked in filter(keys.get, RANGES):
            assert ranges.covers(*asked) == (keys[asked] <= union), (granted, asked)


def test_a_backward_range_is_covered_only_where_its_start_is():
    ranges = KeyRanges([(b"a", b"c")])
    assert [ranges.covers(start, b"a") for start in (b"b", b"c")] == [True, False]


def test_a_backward_range_adds_nothing_and_takes_nothing_away():
    for order in itertools.permutations([(b"b", b"c"), (b"d", b"f"), (b"e", b"a"), (b"x", b"a")]):
        ranges = KeyRanges(order)
        assert bytes(key for key in b"abcdefx" if ranges.covers(bytes([key]))) == b"bde"
