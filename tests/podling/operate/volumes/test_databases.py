"""Every copy of a running program opens, and has all that was acknowledged before it."""

import contextlib
import io
import itertools
import math
import shutil
import tempfile
import time
from functools import partial
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.operate.volumes import backup_stream, restoring, sending
from podling.operate.volumes.capture.moments import Capture
from tests.contract.disks import A, at
from tests.podling.operate.volumes.databases import COPIES
from tests.podling.operate.volumes.replication.pair import Pair, arrived
from tests.podling.operate.volumes.workloads import WORKLOADS, writing
from tests.waiting import eventually

pytestmark = pytest.mark.ci

RATE = 200
RESTLESS = partial(Capture, share=1.0)
"""The default rests between attempts would make a hundred copies take minutes."""
few_or_many = pytest.mark.parametrize(
    "copies",
    [pytest.param(3, id="few"), pytest.param(COPIES, id="many", marks=pytest.mark.release)],
)


class Followed:
    """A program that keeps writing to a volume, and the pair of machines that copies that."""

    def __init__(self, name, rate, stack, new_capture=RESTLESS, **pace):
        self._workload = WORKLOADS[name]
        if not self._workload.is_installed:
            pytest.skip(f"this needs the server of {name}")
        # PostgreSQL's user can enter neither pytest's directory nor a machine's.
        self._top = top = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        top.chmod(0o777)
        (top / "volume").mkdir(0o700)
        (link := Layout(top / "a").volumes / at(A)).parent.mkdir(parents=True)
        link.symlink_to(top / "volume")
        self.pair = stack.enter_context(Pair(top / "a", top / "b", new_capture=new_capture, **pace))
        pid, self.acknowledged = stack.enter_context(writing(name, top / "volume", rate))
        self.pair.family.pids = (pid,)

    def copy(self):
        """Copy some new writes, and return the last one that was acknowledged before that."""
        earlier = self.acknowledged()
        eventually(lambda: self.acknowledged() > earlier + 5, 60, lambda: "some writes")
        before = self.acknowledged()
        self.pair.copy()
        return before

    def count(self):
        """Check the copy on a third machine, so that the holder keeps it."""
        with tempfile.TemporaryDirectory(dir=self._top) as folder:
            (scratch := Path(folder)).chmod(0o777)
            shutil.copytree(self.pair.holder.root, scratch / "c")
            return self._workload.count(arrived(Layout(scratch / "c")).rename(scratch / "copy"))

    def count_backup(self):
        """Make a backup, and check what it restores."""
        written = []
        sending.send_group(self.pair.owner, [at(A)], self.pair.family, 1.0, [0] * 9, written.append)
        stream = backup_stream.decode(io.BytesIO(b"".join(written)).read)
        with tempfile.TemporaryDirectory(dir=self._top) as folder:
            (scratch := Path(folder)).chmod(0o777)
            assert restoring.restore(next(stream), stream, {0: scratch / "copy"})
            return self._workload.count(scratch / "copy")


@pytest.fixture
def follow():
    with contextlib.ExitStack() as stack:
        yield partial(Followed, stack=stack)


@pytest.fixture
def prove(follow, record_property):
    """Return a function that checks copies of a program, and returns the pauses that they took."""

    def run(name, copies, rate=RATE, **pace):
        followed = follow(name, rate, **pace)
        first, began = followed.acknowledged(), time.perf_counter()
        for _ in range(copies):
            before = followed.copy()
            assert followed.count() >= before
        reached = (followed.acknowledged() - first) / (time.perf_counter() - began)
        pauses = followed.pair.family.pauses
        record_property("writes a second", round(reached))
        record_property("pauses", len(pauses))
        record_property("longest pause", round(max(pauses, default=0), 3))
        return pauses

    return run


@few_or_many
@pytest.mark.parametrize(
    "name", sorted(WORKLOADS.keys() - {"postgres", "mariadb", "mmap", "ordered"})
)
def test_a_program_is_copied_without_a_pause_at_the_default_patience(name, copies, prove):
    assert prove(name, copies) == []


@few_or_many
@pytest.mark.parametrize("name", ["postgres", "mariadb", "ordered"])
def test_a_program_is_copied_with_or_without_a_pause(name, copies, prove):
    prove(name, copies, patience=1.0)


@few_or_many
@pytest.mark.parametrize("name", ["mmap", "ordered"])
def test_a_program_that_never_rests_is_copied(name, copies, prove):
    pauses = prove(name, copies, math.inf, patience=0.0)
    assert pauses or name != "mmap"


@pytest.mark.release
@pytest.mark.parametrize("name", sorted(WORKLOADS))
def test_each_backup_of_a_running_program_has_what_was_acknowledged(name, follow):
    followed = follow(name, RATE)
    eventually(lambda: followed.acknowledged() > 5, 60, lambda: "some writes")
    for _ in range(3):
        before = followed.acknowledged()
        assert followed.count_backup() >= before


class WithoutLastLook(Capture):
    """Takes the end of every round for a moment, whatever has changed during the round."""

    def is_still(self):
        return True


def test_the_check_fails_without_the_last_look_at_the_journal(follow, record_property):
    new_capture = partial(WithoutLastLook, share=1.0)
    followed = follow("ordered", math.inf, patience=0.0, new_capture=new_capture)
    copies = itertools.count(1)

    def is_torn():
        followed.copy()
        number = next(copies)
        try:
            followed.count()
        except AssertionError:
            record_property("first torn copy", number)
            return True
        return False

    assert any(is_torn() for _ in range(1000))
