"""A machine's files are deleted only if they are superseded. In any doubt they are set aside."""

import pytest

from podling.controlplane.controllers.storage.copies.disks import Disk, Owned, Replica
from podling.kube.objects.volume_state import Directory, Mark, Version
from tests.controlplane.controllers.storage.copies.fates import fate
from tests.kube.objects.placed import VERSION, placed, record

OLD, FORMER = Version(2, 4), Version(1, 5)


@pytest.mark.parametrize(
    ("replica", "volume", "expected"),
    [
        (Replica(7, "id", OLD), placed(record(holder="node-c")), "deleted"),
        (Replica(7, "id", VERSION), placed(record(holder="node-c")), "stays"),
        (Replica(7, "id", OLD), placed(record(holder="node-b")), "stays"),
        (Replica(7, "id", OLD), placed(record(holder="node-c", target="node-b")), "stays"),
        (Replica(7, "id", OLD), placed(record()), "stays"),
        (Replica(7, "id", OLD), placed(record(is_copied=False)), "stays"),
        (Replica(7, "id", FORMER), placed(record(handed_over=FORMER)), "stays"),
        (Replica(7, "id", FORMER), placed(record(handed_over=FORMER, is_copied=False)), "deleted"),
        (Replica(7, "other", OLD), placed(record(holder="node-c")), "set aside"),
        (Replica(7, "id", OLD), placed(None), "set aside"),
        (Replica(6, "id", OLD), placed(None, "node-gone"), "stays"),
        (Replica(7, "id", OLD), None, "deleted"),
        (Replica(6, "id", OLD), None, "set aside"),
    ],
)
def test_an_unneeded_copy_is_deleted_only_if_superseded_and_otherwise_kept_for_the_user(
    replica, volume, expected
):
    assert fate(Disk(copies={"v": replica}), volume) == expected


HANDED = Owned(Directory(Mark("id", FORMER)))


@pytest.mark.parametrize(
    ("owned", "volume", "expected"),
    [
        (HANDED, placed(record(), "node-b"), "stays"),
        (HANDED, placed(record(target="node-b")), "stays"),
        (HANDED, placed(record(handed_over=FORMER)), "stays"),
        (HANDED, placed(record(handed_over=FORMER, tried=1)), "stays"),
        (HANDED, placed(record(handed_over=FORMER, tried=1, refused="node-c")), "stays"),
        (HANDED, placed(record(handed_over=FORMER, refused="node-b")), "stays"),
        (HANDED, placed(record(handed_over=FORMER, tried=1, refused="node-b")), "deleted"),
        (HANDED, placed(record(handed_over=FORMER, holder="node-b")), "deleted"),
        (HANDED, placed(record(handed_over=FORMER, is_copied=False)), "deleted"),
        (HANDED, placed(record(handed_over=Version(1, 4), tried=1)), "set aside"),
        (HANDED, placed(record(handed_over=FORMER, tried=1, identity="other")), "set aside"),
        (HANDED, placed(None), "set aside"),
        (Owned(HANDED.directory, is_used=True), placed(record()), "stays"),
        (HANDED, None, "stays"),
        (Owned(Directory(Mark("id"), exists=False)), None, "set aside"),
    ],
)
def test_an_old_directory_is_deleted_only_if_superseded_and_otherwise_kept_for_the_user(
    owned, volume, expected
):
    assert fate(Disk(owned={"local.podling.io/node-b/v": owned}), volume) == expected
