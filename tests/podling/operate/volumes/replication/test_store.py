"""The machine that stores a copy crashes, or loses power, before each call that
changes its disk.
"""

import os
import shutil
import subprocess
import sys
from functools import partial

import pytest

from podling.controlplane.controllers.storage.copies.disks import Arrival
from podling.operate.volumes.capture.blocks import BLOCK
from podling.operate.volumes.replication import arriving, directories, store
from tests import abilities
from tests.contract.disks import B, at
from tests.node.runtime import threads
from tests.podling.operate.volumes.replication.pair import Pair, arrived, described, machine

CHANGING = {os.rename, os.replace, os.unlink, os.rmdir, os.mkdir, os.link, os.symlink, os.chmod}
CHANGING |= {os.pwrite, os.ftruncate, os.fsync, os.fdatasync}
run = partial(subprocess.run, check=True, stdout=subprocess.DEVNULL)


class Crashes:
    """Keeps what a process that is killed would leave: everything that it has written."""

    def __init__(self, top):
        self.top, self.disk, self.states = top, top / "disk", []
        self.disk.mkdir()

    def pair(self, *arguments):
        self.last_pair = Pair(*arguments)
        return self.last_pair

    def during(self, work):
        def before_call(frame, event, function):
            if event == "c_call" and function in CHANGING:
                self.keep()

        sys.setprofile(before_call)
        try:
            return work()
        finally:
            sys.setprofile(None)
            self.keep()
            self.last_pair.close()

    def keep(self):
        self.states.append(self.top / f"state-{len(self.states)}")
        run(["cp", "-a", self.disk, self.states[-1]])

    def restarted(self):
        """Yield the machine in each state, of which the last is that after the work."""
        for state in self.states:
            yield machine(state)


class PowerCuts(Crashes):
    """Keeps only what has reached the block device."""

    def __init__(self, top, *, commits):
        """With `commits`, the file system first writes its journal, as its timer may."""
        super().__init__(top)
        self._commits = commits
        run(["mkfs.ext4", "-q", "-b4096", "-Elazy_journal_init=1", top / "image", "400M"])
        run(["mount", "-o", "loop,noauto_da_alloc,noinit_itable", top / "image", self.disk])

    def keep(self):
        if self._commits:
            with (self.disk / f"tick-{len(self.states)}").open("w") as file:
                os.fsync(file.fileno())
        self.states.append(self.top / f"state-{len(self.states)}")
        run(["cp", "--sparse=always", self.top / "image", self.states[-1]])

    def restarted(self):
        run(["umount", self.disk])
        for state in self.states:
            run(["mount", "-o", "loop,noinit_itable", state, self.disk])
            yield machine(self.disk)
            run(["umount", self.disk])
            state.unlink()


def commit(faults, names="vw"):
    pair = faults.pair(faults.top / "a", faults.disk, names)

    def fill(text, size):
        for volume in pair.volumes:
            with (volume / "file").open("r+b" if text == "two" else "wb") as file:
                file.truncate(file.write(text.encode() * size))
            (volume / "one").unlink(missing_ok=True)
            (volume / text).write_text(text)
        return [described(each) for each in pair.volumes]

    contents = [fill("one", BLOCK)]
    versions = [pair.copy()]
    contents.append(fill("two", BLOCK // 2))
    versions.append(faults.during(pair.copy))
    seen = []
    for number, layout in enumerate(faults.restarted()):
        if number % 2:
            store.recover(layout)
            assert not [*layout.volumes.rglob("next"), *layout.volumes.rglob(".commits/*")]
        [version] = {each.version for each in directories.look(layout, B, None).copies.values()}
        seen.append(versions.index(version))
        assert [described(arrived(layout, name)) for name in names] == contents[seen[-1]]
    assert (seen[0], seen[-1]) == (0, 1) and seen == sorted(seen)


def lone_commit(faults):
    commit(faults, "v")


def arrival(faults):
    pair = faults.pair(faults.top / "a", faults.disk)
    (pair.volume / "folder").mkdir()
    (pair.volume / "folder/file").write_text("one")
    (pair.volume / "folder/file").chmod(0o400)
    (pair.volume / "link").hardlink_to(pair.volume / "folder/file")
    (earlier := pair.holder.volumes / at(B)).mkdir(parents=True)
    (earlier / "file").write_text("earlier")
    run(["sync", "-f", earlier])
    order = Arrival(at(B), "id", pair.copy())
    version = faults.during(lambda: arriving.arrive(pair.holder, order))
    for layout in faults.restarted():
        disk = directories.look(layout, B, [at(B)])
        assert disk.copies or disk.owned[at(B)].directory.mark.version == version
        assert arriving.arrive(layout, order) == version
        assert described(layout.volumes / at(B)) == described(pair.volume)
        assert [each.read_text() for each in layout.volumes.glob("set-aside/*/*")] == ["earlier"]
        assert not directories.look(layout, B, None).copies
    assert not disk.copies


def abandoned_arrival(faults):
    pair = faults.pair(faults.top / "a", faults.disk)
    (pair.volume / "file").write_text("one")
    pair.copy()
    faults.during(pair.arrive)
    (pair.volume / "file").write_text("two")
    for number, layout in enumerate(faults.restarted()):
        owner = shutil.copytree(pair.owner.root, faults.top / f"a-{number}")
        with Pair(owner, layout.root) as again:
            again.copy()
            assert described(again.arrive()) == described(pair.volume)


def resumed_transfer(faults):
    """After the crash, the file gets its old content back, which hides any stale hash."""
    pair = faults.pair(faults.top / "a", faults.disk)
    (file := pair.volume / "file").write_bytes(b"1" * (BLOCK + 9))
    pair.copy()
    file.write_bytes(b"2" * 3 * BLOCK)
    faults.during(pair.copy)
    file.write_bytes(b"1" * (BLOCK + 9) + bytes(2 * BLOCK))
    for number, layout in enumerate(faults.restarted()):
        owner = shutil.copytree(pair.owner.root, faults.top / f"a-{number}")
        with Pair(owner, layout.root) as again:
            again.copy()
            assert (again.arrive() / "file").read_bytes() == file.read_bytes()


SCENARIOS = pytest.mark.parametrize(
    "scenario", [commit, lone_commit, arrival, abandoned_arrival, resumed_transfer]
)


@pytest.mark.ci
@SCENARIOS
def test_a_crash_at_any_step_leaves_a_whole_copy_either_old_or_new(scenario, tmp_path):
    scenario(Crashes(tmp_path))


@pytest.mark.ci_root(only=["True-commit", "True-arrival"])
@abilities.needs(abilities.MOUNT)
@SCENARIOS
@pytest.mark.parametrize("commits", [False, True])
def test_a_power_cut_at_any_step_leaves_a_whole_copy_either_old_or_new(scenario, commits, tmp_path):
    if not (os.path.exists("/dev/loop-control") and shutil.which("mkfs.ext4")):
        pytest.skip("this needs loop devices and mkfs.ext4")
    threads.in_thread(lambda: scenario(PowerCuts(tmp_path, commits=commits)), threads.MOUNTS)


@pytest.mark.parametrize("has_copy", [False, True])
def test_staged_changes_for_which_no_transfer_comes_are_discarded_after_a_day(pair, has_copy):
    def stored():
        return sum(each.stat().st_size for each in pair.holder.volumes.glob(".copies.1/v/files/*"))

    (pair.volume / "file").write_text("one")
    if has_copy:
        pair.copy()
    (pair.volume / "other").write_text("four")
    with pytest.raises(OSError, match="cut off"):
        pair.copy(alter=lambda sent: sent[:-1])
    store.recover(pair.holder)
    assert stored() == 7
    os.utime(pair.holder.volumes / ".copies.1/v/index", (0, 0))
    store.recover(pair.holder)
    assert stored() == (3 if has_copy else 0)
