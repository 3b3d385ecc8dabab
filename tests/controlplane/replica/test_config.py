"""The settings that a replica accepts."""

from dataclasses import replace
from pathlib import Path

import pytest

from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.members.membership import Member

CONFIG = ReplicaConfig("one", 1, 0xC1, {1: Member("one", ())}, Path("nowhere"))


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"member_id": 2}, "not among the members: 1=one"),
        ({"name": "two"}, "is called 'one'"),
        ({"heartbeat_interval": 0}, "at least twice"),
        ({"heartbeat_interval": 0.51}, "at least twice"),
    ],
)
def test_contradictory_settings_are_refused(settings, words):
    with pytest.raises(ValueError, match=words):
        replace(CONFIG, **settings)


def test_a_joining_member_brings_its_own_name():
    assert replace(CONFIG, name="two", join=True).name == "two"


@pytest.mark.parametrize(("interval", "ticks"), [(0.5, 2), (0.3, 3), (0.26, 4), (0.1, 10)])
def test_the_election_timeout_is_rounded_to_heartbeats(interval, ticks):
    assert replace(CONFIG, heartbeat_interval=interval).election_ticks == ticks
