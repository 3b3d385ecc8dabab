"""CRI log lines: every byte comes back, and every line says where it was cut."""

from datetime import datetime, timedelta
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.node.runtime.shim.stdio.output import PIECE, Capture, LineCutter, LogFile, Stamper

pytestmark = pytest.mark.also_as_root

NOON = 1_769_860_800.0


def text_of(lines: list[bytes]) -> bytes:
    out = b""
    for line in lines:
        stream, tag, text = line.split(b" ", 2)
        assert stream == b"stdout"
        out += text + b"\n" if tag == b"F" else text
    return out


def test_an_unfinished_line_waits() -> None:
    cutter = LineCutter("stdout")
    assert cutter.cut(b"one\ntw") == [b"stdout F one"]
    assert cutter.cut(b"o\n\n") == [b"stdout F two", b"stdout F "]
    assert cutter.cut(b"end") == []
    assert cutter.end() == [b"stdout P end"]
    assert cutter.end() == []


def test_a_long_line_comes_in_pieces() -> None:
    lines = LineCutter("stdout").cut(b"x" * (2 * PIECE + 5) + b"\n")
    assert [line.split()[1] for line in lines] == [b"P", b"P", b"F"]
    assert text_of(lines) == b"x" * (2 * PIECE + 5) + b"\n"


@given(st.lists(st.one_of(st.text("ab\n", max_size=9), st.just("c" * (PIECE - 3))), max_size=12))
def test_every_byte_comes_back(parts: list[str]) -> None:
    cutter = LineCutter("stdout")
    lines = [line for part in parts for line in cutter.cut(part.encode())] + cutter.end()
    assert text_of(lines) == "".join(parts).encode()
    assert all(len(line) <= PIECE + len("stdout F ") for line in lines)


def test_stamps_have_nine_digits() -> None:
    assert Stamper().stamp([b"a", b"%d"], NOON + 0.0625) == (
        b"2026-01-31T12:00:00.062500000Z a\n2026-01-31T12:00:00.062501000Z %d\n"
    )


def test_a_rotated_log_keeps_only_so_many_files(tmp_path: Path) -> None:
    file = LogFile(str(tmp_path / "0.log"), lambda: 0.0, max_bytes=100, files=3)
    out, err = file.stream("stdout"), file.stream("stderr")
    for number in range(9):
        out.write(b"%d" % number * 40 + b"\n")
    out.end()
    err.end()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["0.log", "0.log.1", "0.log.2"]
    assert b"88" in (tmp_path / "0.log").read_bytes()
    assert b"77" in (tmp_path / "0.log.1").read_bytes()
    out.write(b"too late\n")


def test_a_capture_keeps_the_beginning() -> None:
    capture = Capture(5)
    for part in (b"abc", b"def", b"ghi"):
        capture.write(part)
    assert capture.content() == b"abcde"


def test_one_carriage_return_before_a_newline_is_dropped() -> None:
    cutter = LineCutter("stdout")
    assert cutter.cut(b"a\rb\r\r") + cutter.cut(b"\n") == [b"stdout F a\rb\r"]


def times_in(*paths: Path) -> list[datetime]:
    """As Python's clients see them, without nanoseconds."""
    lines = [line for path in paths for line in path.read_text().splitlines()]
    return [datetime.fromisoformat(line.split()[0]) for line in lines]


def test_stamps_rise_over_both_streams_partial_lines_and_rotations(tmp_path: Path) -> None:
    file = LogFile(str(tmp_path / "0.log"), lambda: NOON - 3e-6, max_bytes=2 * PIECE + 400, files=2)
    out, err = file.stream("stdout"), file.stream("stderr")
    out.write(b"one\ntwo\nunfinished")
    err.write(b"x" * (2 * PIECE + 1) + b"\nunfinished")
    out.write(b"\n" * 9 + b"unfinished")
    out.end()
    err.end()
    times = times_in(tmp_path / "0.log.1", tmp_path / "0.log")
    assert len(times) == 16
    assert {later - earlier for earlier, later in pairwise(times)} == {timedelta(microseconds=1)}


@pytest.mark.parametrize(("step", "shown"), [(5, 5), (0, 1e-6), (-60, 1e-6), (-61, -61)])
def test_stamps_follow_the_clock_except_for_a_small_step_back(
    tmp_path: Path, step: float, shown: float
) -> None:
    now = NOON
    file = LogFile(str(tmp_path / "0.log"), lambda: now, max_bytes=1000, files=1)
    out, err = file.stream("stdout"), file.stream("stderr")
    out.write(b"before\n")
    now += step
    err.write(b"after\n")
    out.end()
    err.end()
    before, after = times_in(tmp_path / "0.log")
    assert before.timestamp() == NOON
    assert (after - before).total_seconds() == shown


def test_a_log_goes_on_in_a_new_file_after_the_kubelet_has_moved_it(tmp_path: Path) -> None:
    path = tmp_path / "new/folder/0.log"
    file = LogFile(str(path), lambda: NOON, max_bytes=1000, files=2)
    out, err = file.stream("stdout"), file.stream("stderr")
    out.write(b"one\n")
    old = path.rename(tmp_path / "old")
    file.reopen()
    out.end()
    err.write(b"two")
    err.end()
    assert old.read_text() == "2026-01-31T12:00:00.000000000Z stdout F one\n"
    assert path.read_text() == "2026-01-31T12:00:00.000001000Z stderr P two\n"
    assert not path.stat().st_mode & 0o027, "a log may hold secrets"


def test_an_existing_log_counts_toward_the_limit_and_a_single_file_starts_over(tmp_path) -> None:
    path = tmp_path / "0.log"
    path.write_text("x" * 50 + "\n")
    file = LogFile(str(path), lambda: NOON, max_bytes=100, files=1)
    file.append([b"one"])
    assert len(path.read_text().splitlines()) == 2
    file.append([b"two"])
    assert [each.read_text().split()[1:] for each in tmp_path.iterdir()] == [["two"]]
    for name in ("stdout", "stderr"):
        file.stream(name).end()


def test_a_full_disk_loses_output_and_says_so_once(tmp_path, caplog) -> None:
    (tmp_path / "0.log").symlink_to("/dev/full")
    file = LogFile(str(tmp_path / "0.log"), lambda: NOON, max_bytes=1 << 30, files=2)
    for stream in map(file.stream, ("stdout", "stderr")):
        stream.write(b"lost\n")
        stream.end()
    assert caplog.text.count("losing output, cannot write ") == 1
