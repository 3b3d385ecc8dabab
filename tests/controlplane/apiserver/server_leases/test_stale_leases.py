"""Keys that remain although they are not renewed."""

from podling.controlplane.apiserver.server_leases.stale_leases import StaleLeases
from podling.controlplane.apiserver.storage.interface import KeyValue


def key(name: str, revision: int) -> KeyValue:
    return KeyValue(name.encode(), b"", 1, revision, 1, 5)


def test_a_key_that_stands_for_too_long_is_reported_at_every_look_from_then_on() -> None:
    stale_leases = StaleLeases(step=10, longest=45)
    reported = [stale_leases.look([key("a", 7)], now) for now in (0, 10, 20, 30, 40, 50, 60)]
    assert reported == [[], [], [], [], [], [key("a", 7)], [key("a", 7)]]


def test_a_renewal_breaks_the_silence() -> None:
    stale_leases = StaleLeases(step=10, longest=45)
    for now in range(0, 100, 10):
        assert not stale_leases.look([key("a", now)], now)


def test_keys_age_independently() -> None:
    stale_leases = StaleLeases(step=10, longest=45)
    for now in range(0, 50, 10):
        stale_leases.look([key("dead", 1), key("alive", now)], now)
    assert stale_leases.look([key("dead", 1), key("alive", 50)], 50) == [key("dead", 1)]


def test_keys_do_not_age_while_the_store_is_unavailable() -> None:
    stale_leases = StaleLeases(step=10, longest=45)
    assert not stale_leases.look([key("a", 7)], 0)
    assert not stale_leases.look([key("a", 7)], 600)


def test_a_key_that_went_and_came_again_begins_from_scratch() -> None:
    stale_leases = StaleLeases(step=10, longest=15)
    stale_leases.look([key("a", 7)], 0)
    stale_leases.look([key("a", 7)], 10)
    stale_leases.look([], 20)
    assert not stale_leases.look([key("a", 7)], 30)
