"""Files that several processes write at once: always whole, never one writer's change alone."""

import stat
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from podling.cluster.private_files import locked, write_private
from podling.cluster.waiting import Deadline, WaitTimeout

WRITERS = 8
ROUNDS = 25


def all_at_once(write: Callable[[int], None]) -> None:
    """Call it with 0, 1, ... in as many threads; locks are an open file's, not a process's."""
    barrier = threading.Barrier(WRITERS)

    def run(number: int) -> None:
        barrier.wait()
        for _ in range(ROUNDS):
            write(number)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(run, range(WRITERS)))


def test_a_file_is_one_writers_whole_text_and_its_owners_alone(tmp_path: Path) -> None:
    path = tmp_path / "file"

    def write(number: int) -> None:
        write_private(path, str(number) * 100_000)
        text = path.read_text()
        assert text == text[0] * 100_000

    all_at_once(write)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert list(tmp_path.iterdir()) == [path]


def test_a_write_that_fails_leaves_nothing_behind(tmp_path: Path) -> None:
    (tmp_path / "folder").mkdir()
    with pytest.raises(IsADirectoryError):
        write_private(tmp_path / "folder", "text", durable=True)
    assert [path.name for path in tmp_path.iterdir()] == ["folder"]


def test_whoever_holds_the_lock_loses_no_change_even_when_its_file_is_removed(
    tmp_path: Path,
) -> None:
    count, lock = tmp_path / "count", tmp_path / "lock"
    count.write_text("0")

    def add_one(number: int) -> None:
        with locked(lock):
            write_private(count, str(int(count.read_text()) + 1))
            if number == 0:
                lock.unlink()

    all_at_once(add_one)
    assert int(count.read_text()) == WRITERS * ROUNDS


def test_the_holder_of_a_lock_is_waited_for_until_the_deadline(tmp_path: Path) -> None:
    with (
        locked(tmp_path / "lock"),
        pytest.raises(WaitTimeout, match="another `podling up`"),
        locked(tmp_path / "lock", Deadline(0.05), "another `podling up`"),
    ):
        pass
