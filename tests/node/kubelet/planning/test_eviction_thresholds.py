"""When a node is under pressure."""

from typing import Any

import pytest

from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy, Observation, Pressure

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
