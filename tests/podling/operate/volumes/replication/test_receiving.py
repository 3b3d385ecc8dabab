"""The changes that a receiving machine refuses, and that its copy is unharmed afterward."""

import contextlib
import os
import stat
import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from podling.aiokit.files import room
from podling.aiokit.timing.clock import system_wall_clock
from podling.kube.objects.volume_state import Version
from podling.operate.volumes import attributes
from podling.operate.volumes.changes import Data, Finish, Gone, Item, Put, Resize, Start
from podling.operate.volumes.records import Entry
from podling.operate.volumes.replication import directories, messages
from tests import abilities
from tests.contract.disks import B
from tests.node.runtime import threads
from tests.podling.operate.volumes.replication.pair import Pair, described

FILE, LINK = stat.S_IFREG | 0o600, stat.S_IFLNK | 0o777


def put(path, mode=FILE, size=3, link=b"", file=1, attributes=(), modified=0):
    return Put(0, Item(Entry(path, mode, 0, 0, modified, size, link), file, attributes))


def adding(*added):
    return lambda sent: [*sent[:-2], *added, *sent[-2:]]


def finishing(**fields):
    return lambda sent: [*sent[:-2], replace(sent[-2], **fields), sent[-1]]


@pytest.mark.parametrize(
    "alter",
    [
        adding(put(b"../outside")),
        adding(put(b"/outside")),
        adding(put(b"link", LINK, 0, b"/tmp", 0), put(b"link/inside")),
        adding(put(b"device", stat.S_IFBLK | 0o666, 0, file=0)),
        adding(put(b"x" * 256)),
        adding(put(b"nul\0")),
        adding(put(b"other", file=9)),
        adding(put(b"other", size=4)),
        adding(put(b"other", link=b"file")),
        adding(put(b"other", attributes=((b"security.selinux", b"x"),))),
        adding(put(b"link", LINK, 0, b"", 0)),
        adding(put(b"link", LINK, 0, b"x" * 4096, 0)),
        adding(put(b"link", LINK, 0, b"file", 0, attributes=((b"user.x", b"x"),))),
        adding(put(b"other", modified=1 << 63)),
        adding(put(b"")),
        adding(Gone(0, b"")),
        adding(Data(0, 1, 0, b"xxxx")),
        adding(Data(0, 1, 1, b"x")),
        adding(Gone(0, b"folder")),
        adding(put(b"folder")),
        adding(Resize(0, 2, 9)),
        adding(Data(0, 9, 0, b"x")),
        adding(Resize(0, 1, 0)),
        adding(Resize(1, 1, 0)),
        adding(Start(0, "")),
        adding(Finish(0, Version(1, 9))),
        finishing(version=Version(1, 1)),
        finishing(version=Version(2, 9)),
        finishing(written_by=(("real", "../.."),)),
        finishing(written_by=(("../real", "."),)),
        lambda sent: [Start(0, "other"), *sent[1:]],
        lambda sent: sent[1:],
        lambda sent: sent[-1:],
        lambda sent: sent[:-1],
    ],
)
def test_malformed_changes_are_refused_and_leave_the_copy_as_it_was(pair, alter):
    (pair.volume / "file").write_text("one")
    (pair.volume / "folder").mkdir()
    (pair.volume / "folder/inside").write_text("one")
    pair.copy()
    before = described(pair.volume)
    (pair.volume / "file").write_text("two")
    with pytest.raises((ValueError, OSError)):
        pair.copy(alter=alter)
    assert described(pair.arrive()) == before


@pytest.mark.parametrize(("name", "size"), [("index", 1), ("index", 5000), ("files/1", 1)])
@pytest.mark.parametrize("is_needed", [False, True])
def test_a_damaged_copy_is_not_used_and_is_then_replaced(pair, name, size, is_needed):
    (pair.volume / "file").write_text("one")
    pair.copy()
    os.truncate(pair.holder.volumes / ".copies.1/v" / name, size)
    if is_needed:
        with pytest.raises(OSError, match="its copy is damaged"):
            pair.arrive()
    pair.copy()
    assert described(pair.arrive()) == described(pair.volume)


@pytest.mark.parametrize(
    "folder",
    ["..", "shared.podling.io/v", *(f"local.podling.io/{each}" for each in ["v", "a/..", "a/.v"])],
)
def test_a_path_that_is_not_a_local_volume_s_directory_is_refused(folder):
    with pytest.raises(ValueError, match="not"):
        messages.name_of(folder)


def test_a_machine_without_subordinate_ids_refuses_a_copy_with_files_of_other_users(tmp_path):
    tmp_path.chmod(0o777)
    with contextlib.chdir(tmp_path), contextlib.ExitStack() as restoring:
        if os.geteuid() == 0:
            os.seteuid(4320)
            restoring.callback(os.seteuid, 0)
        attributes.check(Item(Entry(b"", FILE, 0, 0, 0)), Path("probe"))
        with pytest.raises(OSError, match="cannot keep files of the user 999"):
            attributes.check(Item(Entry(b"", FILE, 999, 0, 0)), Path("probe"))


@pytest.mark.ci
@abilities.needs(abilities.MOUNT)
def test_a_copy_never_fills_a_disk_and_survives_a_full_one(tmp_path):
    def check():
        size = room.FREE_BYTES + (3 << 20)
        subprocess.run(["mount", "-ttmpfs", f"-osize={size}", "none", tmp_path / "b"], check=True)
        pair = closing.enter_context(Pair(tmp_path / "a", tmp_path / "b"))
        (file := pair.volume / "file").write_bytes(b"x" * (4 << 20))
        with pytest.raises(OSError, match="too full"):
            pair.copy()
        file.write_bytes(b"x" * (1 << 20))
        pair.copy()
        before, free = described(pair.volume), directories.look(pair.holder, B, None).free
        for size in (3 << 20, 3 << 19):  # The changes do not fit, or could not be merged.
            file.write_bytes(b"y" * size)
            with pytest.raises(OSError, match="too full"):
                pair.copy()
            assert directories.look(pair.holder, B, None).free == free > 0
        assert described(pair.arrive()) == before

    (tmp_path / "b").mkdir()
    with contextlib.ExitStack() as closing:
        threads.in_thread(check, threads.MOUNTS)


@pytest.mark.ci
@abilities.needs(abilities.MOUNT)
def test_a_volume_can_move_off_a_disk_that_is_nearly_full(tmp_path):
    def check():
        subprocess.run(["mount", "-ttmpfs", "-osize=1m", "none", tmp_path / "a"], check=True)
        pair = closing.enter_context(Pair(tmp_path / "a", tmp_path / "b"))
        (pair.volume / "file").write_text("one")
        pair.copy()
        pair.copy(closed=1)
        assert described(pair.arrive()) == described(pair.volume)

    (tmp_path / "a").mkdir()
    with contextlib.ExitStack() as closing:
        threads.in_thread(check, threads.MOUNTS)


def test_the_age_of_a_copy_includes_the_time_that_its_commit_took(tmp_path):
    with Pair(tmp_path / "a", tmp_path / "b") as pair:
        for number in range(200):
            (pair.volume / str(number)).write_text("new")
        arrivals = []

        pair.copy(lambda sent: arrivals.append(system_wall_clock()) or sent)

    assert system_wall_clock() - directories.look(pair.holder, B, None).ages["v"] <= arrivals[0]
