import pytest
from msgspec.structs import replace

from podling.operate.databases.plan.health import Watch, difference
from podling.operate.databases.plan.observations import Build, Report
from tests.podling.operate.databases.plan.states import NAME, PRIMARY, STANDBY

BUILD = Build(15, "x86_64", "2.36", frozenset({"vector 1"}))
REPORT = Report(is_whole=True, server=STANDBY)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"version": 16}, "PostgreSQL 16"),
        ({"architecture": "aarch64"}, "aarch64"),
        ({"collations": "2.41"}, "collations"),
        ({"extensions": frozenset({"vector 2"})}, "vector 1"),
    ],
)
def test_a_standby_needs_the_primarys_programs(changes, expected):
    assert expected in difference(BUILD, replace(BUILD, **changes))
    assert not difference(BUILD, replace(BUILD, extensions=BUILD.extensions | {"postgis 3"}))


def test_a_standby_is_in_trouble_only_while_its_primary_serves():
    watch, unfollowed = Watch(NAME, 0), replace(PRIMARY, streams={})
    assert watch.judge(REPORT, PRIMARY, 10, is_serving=True).trouble == 0
    assert watch.judge(REPORT, unfollowed, 12, is_serving=True).trouble == 2
    assert watch.judge(None, PRIMARY, 13, is_serving=True).trouble == 3
    judged = watch.judge(None, None, 20, is_serving=False)
    assert (judged.trouble, judged.silence) == (0, 8)


def test_the_standbys_word_counts_while_the_primary_takes_no_connection():
    watch, cut_off = Watch(NAME, 0), replace(REPORT, server=replace(STANDBY, is_receiving=False))
    assert watch.judge(REPORT, None, 10, is_serving=True).is_following
    assert watch.judge(cut_off, None, 15, is_serving=True).trouble == 5
