"""A user's ranges in /etc/subuid, and those that a cluster has recorded."""

import shutil
from pathlib import Path

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.user_ids import id_ranges, subordinate_ids
from podling.cluster.user_ids.id_ranges import IdsUnavailable, Range

FORMATS = Path(__file__).parents[3] / "releases" / "formats"


def ranges(text):
    return id_ranges.of_user(text, "/etc/subuid", ("me", "1000"), 1000)


def test_the_ranges_by_name_and_by_number_follow_each_other():
    text = "# me:1:1\nother:100000:65536\nme:200000:65000\nbroken\n1000:300000:536\nme:300000:536\n"
    assert id_ranges.id_map(1000, ranges(text)) == [
        0,
        1000,
        1,
        1,
        200000,
        65000,
        65001,
        300000,
        536,
    ]
    assert id_ranges.free_range(text) == Range(300536, 65536)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("other:100000:65536\nme:200000:0", "no range for the user me"),
        ("me:100000:65000", "only 65000 IDs"),
        ("me:1:65536", "includes the user's own ID"),
        ("me:100000:65536\nme:165535:10", "overlaps 165535-165544 of me"),
        ("me:100000:65536\nother:100000:65536", "overlaps 100000-165535 of other"),
    ],
)
def test_ranges_that_are_short_or_shared_are_refused(text, cause):
    with pytest.raises(IdsUnavailable, match=cause):
        ranges(text)


def test_ranges_may_only_grow_at_their_end():
    first, second = Range(10, 5), Range(30, 5)
    assert id_ranges.extends([first, Range(30, 6), Range(50, 1)], [first, second])
    for changed in ([first], [second, first], [Range(10, 6), second], [first, Range(30, 4)]):
        assert not id_ranges.extends(changed, [first, second])


def test_version_1_of_the_record_is_read(tmp_path):
    shutil.copy(FORMATS / "user-ids-1.json", Layout(tmp_path).user_ids)
    ids = subordinate_ids.load(Layout(tmp_path))
    assert ids.uids == ids.gids == [Range(100000, 65536)]


@pytest.mark.parametrize("text", ["", "[]", '{"version": 2}', '{"version": 1, "uids": [[1]]}'])
def test_a_damaged_record_is_not_taken_for_a_cluster_with_one_id(tmp_path, text):
    Layout(tmp_path).user_ids.write_text(text)
    with pytest.raises(LauncherError, match=r"cannot read .*user-ids\.json"):
        subordinate_ids.load(Layout(tmp_path))
