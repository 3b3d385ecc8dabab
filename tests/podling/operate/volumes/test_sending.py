"""The process that captures volumes: what it writes, and that it pauses their pods."""

import io
import json
import os
import subprocess
import sys

import pytest

from podling.cluster.layout import Layout
from podling.launcher.forking import host_record, process_lock
from podling.operate.volumes import backup_stream, restoring, sender_command, sending
from podling.operate.volumes.backup_stream import End, Failed, Group, Working
from podling.operate.volumes.changes import Data
from tests.podling.operate.volumes.families import IDLE, running
from tests.podling.operate.volumes.recorded_pods import A, B, mount, record

MAPPING = """
import itertools, mmap, os
files = [mmap.mmap(os.open(name, os.O_RDWR), 0) for name in "ab"]
print(flush=True)
for number in itertools.count(1):
    for file in files:
        file[-8:] = number.to_bytes(8)
"""


@pytest.fixture
def layout(tmp_path):
    (layout := Layout.at(tmp_path / "cluster")).create()
    (layout.volumes / B).mkdir(parents=True)
    (layout.volumes / B / "file").write_text("b")
    return layout


def sent(layout, *folders, meanwhile=lambda _: None):
    """Return the records of a capture. Each write must hold whole ones."""

    def write(content):
        found.extend(written := decoded(content))
        meanwhile(written)

    found = []
    sending.send(layout, dict.fromkeys(folders, 1.0), write, patience=0)
    return found


def decoded(stream):
    return [*backup_stream.decode(io.BytesIO(stream).read)]


def restored(stream, tmp_path):
    (tmp_path / "stage").mkdir()
    assert restoring.restore(stream[0], iter(stream[1:]), {0: tmp_path / "stage/volume"})
    return tmp_path / "stage/volume"


def described(top):
    return {
        path.relative_to(top): (s.st_mode, s.st_uid, s.st_gid, s.st_mtime_ns, s.st_nlink)
        for path in (top, *top.rglob("*"))
        for s in [path.lstat()]
    }


def failures(stream):
    return {each.folder: each.reason for each in stream if isinstance(each, Failed)}


def test_a_volume_keeps_its_owners_modes_times_links_holes_and_attributes(layout, tmp_path):
    volume, large = layout.volumes / B, os.urandom(3 << 20)
    (volume / "closed").mkdir()
    with (volume / "closed/sparse").open("wb") as file:
        file.seek(1 << 32)
        file.write(b"end")
    (volume / os.fsdecode(b"\xff")).hardlink_to(volume / "closed/sparse")
    (volume / "large").write_bytes(large)
    (volume / "empty").touch()
    (volume / "outside").symlink_to(tmp_path)
    os.mkfifo(volume / "pipe")
    os.setxattr(volume / "file", "user.note", b"kept")
    if os.geteuid() == 0:
        os.chown(volume / "closed/sparse", 7, 8)
    (volume / "closed/sparse").chmod(0o4750)
    (volume / "closed").chmod(0o500)

    copy = restored(sent(layout, B), tmp_path)

    assert described(copy) == described(volume)
    assert (copy / "large").read_bytes() == large
    assert (copy / "outside").readlink() == tmp_path
    assert os.getxattr(copy / "file", "user.note") == b"kept"
    assert (copy / "closed/sparse").stat().st_blocks < 1000
    with (copy / "closed/sparse").open("rb") as file:
        file.seek((1 << 32) - 1)
        assert file.read() == b"\0end"


def test_a_file_has_the_same_records_in_each_backup_however_many_precede_it(layout):
    first = sent(layout, B)
    assert sent(layout, B) == first
    (layout.volumes / B / "earlier").write_text("a")
    assert sent(layout, B)[-4:] == first[-4:]


@pytest.mark.parametrize("folder", [A, "shared.podling.io/common"])
def test_changes_to_files_that_were_already_sent_are_in_the_backup(layout, tmp_path, folder):
    def change(written):
        if any(isinstance(each, Data) for each in written) and (volume / "deleted").exists():
            (volume / "deleted").unlink()
            (volume / "edited").write_text("after")
            (volume / "edited").rename(volume / "renamed")

    (volume := layout.volumes / folder).mkdir(parents=True)
    (volume / "deleted").write_text("before")
    (volume / "edited").write_text("before")
    (volume / "large").write_bytes(b"x" * (1 << 20))
    found = []
    sending.send(layout, {folder: 1.0}, lambda it: (found.extend(decoded(it)), change(decoded(it))))
    copy = restored(found, tmp_path)
    assert described(copy) == described(volume)
    assert (copy / "renamed").read_text() == "after"


def test_a_volume_that_never_stops_changing_fails_without_the_others(layout):
    def change(_):
        (layout.volumes / A / "busy").write_bytes(os.urandom(1 << 19))

    (layout.volumes / A).mkdir()
    found = sent(layout, A, B, meanwhile=change)
    assert "keeps changing it" in failures(found)[A] and failures(found).keys() == {A}
    assert found.count(End()) == 1 and found[-1] == End()


def test_a_volume_that_cannot_be_captured_fails_without_the_others(layout):
    (spool := layout.root / "run/capture/left by a kill").mkdir(parents=True)
    mount(layout, "db", A)
    (processes := layout.shim_state("node-1") / "processes").mkdir(parents=True)
    (processes / "db.json").write_text("{]")

    _, damaged, group, *rest = sent(layout, A, B)

    assert (damaged.folder, "is damaged" in damaged.reason) == (A, True)
    assert group == Group(((B, 1),)) and Data(0, 1, 0, b"b") in rest and rest[-1] == End()
    assert not spool.parent.exists()


def test_a_volume_whose_pod_may_run_on_another_host_is_not_captured(layout):
    host = {"name": "far", "boot_id": "b", "pid_namespace": "pid:[1]", "has_local_disk": False}
    mount(layout, "db", A)
    with running(*IDLE) as stranger, open(process_lock.take(layout.lock("forkserver"))) as lock:
        process_lock.name_holder(lock.fileno(), process_lock.Holder(stranger.pid, None))
        (layout.root / "run" / host_record.NAME).write_text(json.dumps(host))
        found = sent(layout, A, B)
    assert "cannot be paused from here" in failures(found)[A] and found[-1] == End()


def output(layout, limits):
    stream = subprocess.check_output(sender_command(layout.root), input=json.dumps(limits).encode())
    return [each for each in decoded(stream) if each != Working()]


@pytest.mark.release
def test_the_process_reports_a_missing_volume_and_does_not_pause_an_idle_pod(layout, tmp_path):
    with running(*IDLE) as writer:
        record(layout, "db", writer)
        (layout.volumes / A / "file").write_text("a")
        missing, *rest = output(layout, {A: 60, f"{A}-missing": 1})
        assert not os.waitid(os.P_PID, writer.pid, os.WCONTINUED | os.WNOHANG)
    assert missing == Failed(f"{A}-missing", "its directory is missing")
    assert (restored(rest, tmp_path) / "file").read_text() == "a"


@pytest.mark.release
def test_the_process_pauses_and_resumes_a_pod_that_writes_through_memory(layout, tmp_path):
    (volume := layout.volumes / A).mkdir()
    for name in "ab":
        (volume / name).write_bytes(bytes(1 << 20))
    with running(sys.executable, "-c", MAPPING, cwd=volume) as writer:
        record(layout, "db", writer)
        copy = restored(output(layout, {A: 60}), tmp_path)
        assert os.waitid(os.P_PID, writer.pid, os.WCONTINUED | os.WNOHANG)
    a, b = (int.from_bytes((copy / name).read_bytes()[-8:]) for name in "ab")
    assert a - b in (0, 1)
