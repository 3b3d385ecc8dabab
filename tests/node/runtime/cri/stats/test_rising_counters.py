"""Counters keep what processes and containers that have ended had used."""

from podling.node.runtime.cri.stats.rising_counters import RisingCounters


def test_a_counter_goes_on_rising_after_its_sum_has_fallen():
    counters, totals = RisingCounters(), []
    for sums in ({"cpu": 10}, {"cpu": 15}, {"cpu": 2}, {"cpu": 5}, {}, {"cpu": 6}):
        counters.add("pod", "web", sums)
        totals.append(counters.total("web")["cpu"])
    assert totals == [10, 15, 15, 18, 18, 19]


def test_a_pod_keeps_the_counts_of_a_container_that_is_gone():
    counters = RisingCounters()
    counters.add("pod", "first", {"cpu": 10})
    counters.add("other", "db", {"cpu": 100})
    counters.keep_only(["pod"])
    counters.add("pod", "second", {"cpu": 3, "reads": 0})
    assert dict(counters.total("pod")) == {"cpu": 13, "reads": 0}
    assert not counters.total("first")
    assert not counters.total("other")
