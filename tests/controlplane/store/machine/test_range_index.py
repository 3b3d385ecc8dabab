"""The index finds the same ranges as a scan of all."""

import random

from podling.controlplane.store.machine.mvcc import in_range
from podling.controlplane.store.machine.range_index import RangeIndex
from podling.controlplane.store.requests import NO_END


def test_it_agrees_with_a_scan_while_it_grows_and_shrinks():
    rng = random.Random(1)
    ranges = [(b"500", NO_END), (b"100", b"800")]
    ranges += [(b"%03d" % n, b"%03d" % (n + rng.randint(1, 9))) for n in range(0, 900, 2)]
    index = RangeIndex()
    present = set()
    for change in (index.add, index.remove):
        rng.shuffle(ranges)
        for each in ranges:
            change(each)
            present ^= {each}
            key = b"%03d" % rng.randrange(1000)
            assert index.containing(key) == sorted(one for one in present if in_range(key, *one))
