"""When a capture pauses the writers, and when it rests or gives up."""

import contextlib
import sys
import threading

import pytest

from podling.aiokit.timing.clock import system_stopwatch
from podling.operate.volumes.capture.change_stream import ChangeStream
from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.capture.moments import Capture, NoMoment, Stopped
from tests.podling.operate.volumes.families import Family, running
from tests.podling.operate.volumes.replication.pair import Pair, aged

MAPPING = """
import mmap, os, sys
memory = mmap.mmap(os.open("file", os.O_RDWR), 0)
while True:
    print(flush=True)
    memory[:] = input().encode()
"""


@contextlib.contextmanager
def capturing(volume, family):
    """Yield a capture, and a function that takes a moment with a limit and a patience."""
    with (
        contextlib.closing(Watches()) as watches,
        contextlib.closing(Capture([volume], family, watches)) as capture,
    ):

        def take(limit=30.0, patience=0.0, stop=None, send=lambda data: None):
            out = ChangeStream(send, volume)
            return capture.take(out, limit, stop or threading.Event(), patience)

        yield capture, take


def write_through(writer, text):
    writer.stdin.write(text + b"\n")
    writer.stdin.flush()
    writer.stdout.readline()


def test_a_mapped_file_is_read_in_a_pause_unless_it_is_idle(tmp_path):
    (tmp_path / "file").write_text("one")
    with (
        running(sys.executable, "-c", MAPPING, cwd=tmp_path) as writer,
        capturing(tmp_path, family := Family(writer.pid)) as (capture, take),
    ):
        write_through(writer, b"two")
        aged(tmp_path)
        take(patience=45)  # No attempt could succeed, so the first does not wait.
        take()
        assert len(family.pauses) == 1
        write_through(writer, b"new")  # Only the first write to a page changes the file's times.
        sent = capture.volumes[0].sent
        take()
        assert len(family.pauses) == 2 and capture.volumes[0].sent > sent


def test_no_pause_comes_before_the_patience_is_used_up(tmp_path):
    (tmp_path / "file").write_text("one")
    with (
        running(sys.executable, "-c", MAPPING, cwd=tmp_path) as writer,
        capturing(tmp_path, family := Family(writer.pid)) as (_, take),
    ):
        last = take()
        write_through(writer, b"two")
        assert take(patience=0.2) >= last + 0.2
        assert len(family.pauses) == 2


@pytest.mark.parametrize(("limit", "advice"), [(0, "forbids a pause"), (1e-9, "changes too much")])
def test_a_pause_that_is_forbidden_or_would_be_too_long_is_not_tried(tmp_path, limit, advice):
    (tmp_path / "file").write_text("one")
    with (
        running(sys.executable, "-c", MAPPING, cwd=tmp_path) as writer,
        capturing(tmp_path, family := Family(writer.pid)) as (_, take),
        pytest.raises(NoMoment, match=rf"{advice}.*podling\.io/max-pause=5s"),
    ):
        take(limit)
    assert family.pauses == []


def test_a_writer_that_is_no_pod_fails_the_capture_which_then_rests(tmp_path):
    def rewrite(_=None):
        (tmp_path / "file").write_bytes(next(contents) * (1 << 19))

    contents = (bytes([1 + number % 255]) for number in range(10**9))
    rewrite()
    with capturing(tmp_path, Family()) as (capture, take):
        for _ in range(2):
            began = system_stopwatch()
            with pytest.raises(NoMoment, match="something other than its pods"):
                take(send=rewrite)
        assert capture.rest_until > began + 1


def test_a_capture_that_was_stopped_can_be_continued(tmp_path):
    for name in "abc":
        (tmp_path / name).write_bytes(b"x" * (1 << 19))
    with capturing(tmp_path, Family()) as (capture, take):
        stop = threading.Event()
        with pytest.raises(Stopped):
            take(stop=stop, send=lambda data: stop.set())
        take()
        assert capture.volumes[0].index.size == 3 << 19


@pytest.mark.ci
def test_two_volumes_that_a_process_keeps_writing_are_copied_at_one_point_in_time(tmp_path):
    script = """
import itertools, os, select, sys
files = [os.open(f"{each}/n", os.O_WRONLY | os.O_CREAT, 0o600) for each in sys.argv[1:]]
for number in itertools.count():
    for file in files:
        os.pwrite(file, number.to_bytes(8), 0)
    number or print(flush=True)
    select.select([], [], [], 0.001)
"""
    with Pair(tmp_path / "a", tmp_path / "b", ("v", "w")) as pair:
        with running(sys.executable, "-c", script, *pair.volumes) as process:
            pair.family.pids = [process.pid]
            for _ in range(5):
                pair.copy()
        first, second = (int.from_bytes((pair.arrive(n) / "n").read_bytes()[-8:]) for n in "vw")
    assert first - second in (0, 1)
