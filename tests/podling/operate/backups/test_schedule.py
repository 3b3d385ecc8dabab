"""When scheduled backups are overdue."""

import dataclasses
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.operate.backups import schedule
from podling.operate.backups.schedule import Schedule

HOURLY = Schedule(every=3600, keep=3, folder="/my backups", prefix="vm1", last=1000)


@pytest.mark.parametrize(
    ("content", "now", "overdue"),
    [
        (None, 1e9, False),
        (HOURLY.encode(), 4700, False),
        (HOURLY.encode(), 5000, True),
        ("{", 0, True),
    ],
)
def test_a_backup_is_overdue_after_some_retries(
    tmp_path: Path, content: str | None, now: float, overdue: bool
) -> None:
    layout = Layout(tmp_path)
    if content is not None:
        layout.backup_schedule.write_text(content)
    assert schedule.is_overdue(layout, now) == overdue


def test_a_schedule_knows_its_command() -> None:
    assert HOURLY.command() == "podling backup '/my backups' --every 1h --keep 3"


def test_only_the_oldest_backups_of_this_schedule_are_pruned(tmp_path: Path) -> None:
    plain = Schedule(90, 2, str(tmp_path), "vm1")
    encrypted = Schedule(90, 2, str(tmp_path), "vm1", passphrase_file="/my secret")
    own = [plain.next_file(0), encrypted.next_file(60), plain.next_file(86400)]
    others = [tmp_path / name for name in ("vm1-2-19700101T000000Z.tar.gz", "vm1-old.tar.gz")]
    for path in (*own, *others):
        path.touch()
    plain.prune()
    assert set(tmp_path.iterdir()) == {*own[1:], *others}
    assert own[1].name == "vm1-19700101T000100Z.tar.gz.enc"
    assert encrypted.command().endswith("--every 90s --keep 2 --passphrase-file '/my secret'")


def test_the_last_backup_that_has_a_volume_is_never_pruned(tmp_path: Path) -> None:
    planned = Schedule(1, 1, str(tmp_path), "p", volumes=True)

    def back_up(now: float, saved: list[str], failed: list[str]) -> list[Path]:
        nonlocal planned
        planned.next_file(now).touch()
        planned = planned.after(now, saved, failed)
        planned.prune()
        return planned.made()

    (good,) = back_up(1, ["a", "b"], [])
    back_up(2, ["a"], ["b"])
    assert back_up(3, ["a"], ["b"]) == [good, planned.next_file(3)]
    assert back_up(4, ["a", "b"], []) == [planned.next_file(4)]


def test_backups_without_volumes_never_push_out_the_last_one_that_has_them(tmp_path: Path) -> None:
    planned = Schedule(1, 1, str(tmp_path), "p", volumes=True).after(1, ["a"], [])
    with_volumes = planned.next_file(1)
    with_volumes.touch()
    planned = dataclasses.replace(planned, volumes=False)
    for now in (2, 3):
        planned.next_file(now).touch()
        planned = planned.after(now, [], [])
        planned.prune()
    assert planned.made() == [with_volumes, planned.next_file(3)]


def test_a_schedule_of_an_earlier_release_is_said_to_lack_volumes(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    layout.backup_schedule.write_text('{"every": 3600, "keep": 2, "folder": "/b", "prefix": "p"}')
    assert schedule.notes(layout) == [
        "scheduled backups lack the volumes; to add them, run: "
        "podling backup /b --every 1h --keep 2"
    ]
