import io
from datetime import datetime
from itertools import product

import pytest

from podling.node.kubelet.logs.log_lines import LogFilter, LogOptions, parse
from podling.node.kubelet.logs.log_reader import BLOCK, tail_offset

HELLO = b"2026-01-31T12:00:00.123456789Z stdout F hello"
PIECE = b"2026-01-31T12:00:01.000000001Z stderr P a very long"
END = b"2026-01-31T12:00:01.000000002Z stderr F  line"
EMPTY = b"2026-01-31T12:00:02.000000000Z stdout F "


def text(options: LogOptions, *records: bytes) -> bytes:
    wanted = LogFilter(options)
    return b"".join(wanted.text_of(record) for record in records)


def test_lines_are_given_without_their_heads() -> None:
    assert text(LogOptions(), HELLO, PIECE, END, EMPTY) == b"hello\na very long line\n\n"


def test_timestamps_stand_once_a_line() -> None:
    found = text(LogOptions(timestamps=True), HELLO, PIECE, END)
    assert found == (
        b"2026-01-31T12:00:00.123456789Z hello\n2026-01-31T12:00:01.000000001Z a very long line\n"
    )


def test_older_lines_are_left_out() -> None:
    assert text(LogOptions(since=1769860801), HELLO, END) == b" line\n"


@pytest.mark.parametrize(
    ("stamp", "is_shown"),
    [
        (b"2026-01-31T07:00:02.123456789-05:00", True),
        (b"2026-01-31T13:00:02.123456789+02:00", False),
        (b"2026-01-31T12:00:01Z", False),
        (b"2026-01-31T12:00:01.5Z", True),
        (b"yesterday\xff", False),
    ],
)
def test_the_age_of_a_line_does_not_depend_on_its_zone_or_digits(stamp, is_shown) -> None:
    since = datetime.fromisoformat("2026-01-31T12:00:01.5Z").timestamp()
    assert bool(text(LogOptions(since=since), stamp + b" stdout F hello")) == is_shown


def test_a_limit_cuts_even_inside_a_line() -> None:
    wanted = LogFilter(LogOptions(limit_bytes=8))
    assert wanted.text_of(HELLO) == b"hello\n"
    assert not wanted.full
    assert wanted.text_of(HELLO) == b"he"
    assert wanted.full


def test_a_record_that_is_none_counts_as_text() -> None:
    assert text(LogOptions(), b"garbage") == b"garbage\n"


@pytest.mark.parametrize(("wanted", "index"), [(0, 4), (1, 3), (2, 2), (9, 0)])
def test_each_piece_of_a_long_line_counts_toward_the_tail(wanted: int, index: int) -> None:
    records = [HELLO, PIECE, END, EMPTY]
    log = b"\n".join(records) + b"\n"
    assert log[tail_offset(io.BytesIO(log), wanted, len(log)) :].splitlines() == records[index:]


def test_a_record_needs_a_stream_and_a_tag_but_no_text() -> None:
    for stream in (b"stdout", b"stderr"):
        assert parse(b"T %s P:more a b" % stream) == (b"T", b"P", b"a b")
        assert parse(b"T %s F:more" % stream) == (b"T", b"F", b"")
    for record in (b"", b"T stdout", b"T stdin F", b"T stdin F a", b"T stdout X a"):
        assert parse(record) == (b"", b"F", record)


def test_options_hold_exactly_at_their_bounds() -> None:
    assert text(LogOptions(since=1769860802), END, EMPTY) == b"\n"
    assert text(LogOptions(since=0), b"without a time") == b""
    assert text(LogOptions(limit_bytes=6), HELLO, HELLO) == b"hello\n"
    assert [LogFilter(LogOptions(limit_bytes=n)).full for n in (None, 0, 1)] == [False, True, False]


@pytest.mark.parametrize("width", [BLOCK // 4 - 1, BLOCK // 4, BLOCK // 4 + 1, BLOCK + 1])
def test_a_tail_begins_at_a_line_wherever_the_blocks_end(width: int) -> None:
    file = io.BytesIO((b"x" * (width - 1) + b"\n") * 7)
    for written, wanted in product(range(7), repeat=2):
        assert tail_offset(file, wanted, written * width) == max(0, written - wanted) * width


def test_a_short_tail_reads_only_the_end_of_a_log() -> None:
    class End(io.BytesIO):
        def read(self, size):
            assert self.tell() >= 3 * BLOCK
            return super().read(size)

    file = End((b"x" * 1023 + b"\n") * (BLOCK // 256))
    assert tail_offset(file, BLOCK // 1024 - 1, 4 * BLOCK) == 3 * BLOCK + 1024
