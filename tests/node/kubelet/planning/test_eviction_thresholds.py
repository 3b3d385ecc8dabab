"""When a node is under pressure."""

from typing import Any

import pytest

from podling.node.kubelet.planning.eviction_thresholds import (
    EvictionPolicy,
    Observation,
    Pressure,
    Shortage,
)

DISK = "nodefs.available"
GIB = 1024**3


@pytest.mark.parametrize(
    ("settings", "free", "expected"),
    [
        ({}, [1, 0.1, 1, 1, 1, 1], ".Eccc."),
        ({"hard": {DISK: "10%"}, "minimum_reclaim": {DISK: "5Gi"}}, [52, 49, 52, 56], ".EEc"),
        ({"soft": {DISK: "9Gi"}, "soft_grace_period": {DISK: 20}}, [8, 8, 9, 8, 8, 8], "cccccE"),
        ({"hard": {DISK: "100%"}}, [0], "."),
    ],
)
def test_a_disk_of_500_gib(settings: dict[str, Any], free: list[float], expected: str) -> None:
    """Every ten seconds: `c` for the condition alone, `E` for an eviction."""
    pressure, seen = Pressure(EvictionPolicy(**settings)), ""
    for turn, gib in enumerate(free):
        observed = {
            DISK: Observation(int(gib * GIB), 500 * GIB),
            "nodefs.inodesFree": Observation(0, 0),
        }
        evicts = pressure.observe(observed, 10.0 * turn)
        seen += "E" if evicts else "c" if pressure.conditions == {"DiskPressure"} else "."
    assert seen == expected


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"hard": {"disk": "1"}}, "unsupported eviction signal"),
        ({"hard": {DISK: "101%"}}, "out of range"),
        ({"soft": {DISK: "1Gi"}}, "needs a grace period"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        EvictionPolicy(**settings)


@pytest.mark.parametrize(
    ("signal", "least", "condition", "resource", "text"),
    [
        ("memory.available", 100 << 20, "MemoryPressure", "memory", "100Mi"),
        (DISK, 200 << 20, "DiskPressure", "ephemeral-storage", "200Mi"),
        ("nodefs.inodesFree", 2000, "DiskPressure", "inodes", "2000"),
        ("pid.available", GIB, "PIDPressure", "pids", "1%"),
    ],
)
def test_a_default_threshold_is_crossed_just_below_it_without_grace(
    signal, least, condition, resource, text
) -> None:
    pressure = Pressure(EvictionPolicy(max_pod_grace_period=9))
    assert pressure.conditions == set()
    found = [pressure.observe({signal: Observation(least - n, 100 * GIB)}, 0) for n in (0, 1, 0)]
    assert found == [[], [Shortage(resource, text, least - 1, 0)], []]
    assert pressure.conditions == {condition}


def test_a_soft_threshold_counts_from_its_first_crossing_whatever_the_hard_one_does() -> None:
    pressure = Pressure(EvictionPolicy({DISK: "5"}, {DISK: "9"}, {DISK: 2}, {DISK: "2"}, 7))
    found = [
        pressure.observe({DISK: Observation(free, 99)}, at)
        for at, free in enumerate((4, 6, 10, 11))
    ]
    assert [[each.grace for each in step] for step in found] == [[0], [0], [7], []]


def test_a_threshold_may_be_zero_but_not_less_and_no_more_than_everything() -> None:
    assert EvictionPolicy({DISK: "0"}).hard == {DISK: "0"}
    for text in ("-1", "-1%", "100.5%"):
        with pytest.raises(ValueError, match="out of range"):
            EvictionPolicy(minimum_reclaim={DISK: text})


def test_a_soft_threshold_needs_no_hard_one() -> None:
    pressure = Pressure(EvictionPolicy({}, {DISK: "9"}, {DISK: 0}))
    assert pressure.observe({DISK: Observation(8, 99)}, 0) == [
        Shortage("ephemeral-storage", "9", 8, 0)
    ]
