"""The process that captures volumes: what it writes, and that it pauses their pods."""

import fcntl
import io
import json
import os
import subprocess
import sys
from types import SimpleNamespace

import pytest

from podling.cluster.layout import Layout
from podling.launcher.forking import host_record, process_lock
from podling.operate.volumes import records, sender_command, sending
from podling.operate.volumes.records import Begin, Block, End, Failed
from tests.podling.operate.volumes.families import IDLE, running
from tests.podling.operate.volumes.recorded_pods import A, B, mount, record


@pytest.fixture
def layout(tmp_path):
    (layout := Layout.at(tmp_path / "cluster")).create()
    (layout.volumes / B).mkdir(parents=True)
    (layout.volumes / B / "file").write_text("b")
    return layout


def sent(layout, monkeypatch, *folders):
    """Return the records of a capture, which must keep other captures from its spool."""

    def write(content):
        with layout.busy("capture").open("a") as lock, pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        written.append(content)

    written = []
    with monkeypatch.context() as patch:
        patch.setattr(sys, "stdout", SimpleNamespace(buffer=SimpleNamespace(write=write)))
        sending._send(layout, dict.fromkeys(folders, 1.0))
    return decoded(b"".join(written))


def decoded(stream):
    return [*records.decode(io.BytesIO(stream).read)]


def test_a_volume_that_cannot_be_captured_fails_without_the_others(layout, monkeypatch):
    (spool := layout.root / "run/capture/left by a kill").mkdir(parents=True)
    mount(layout, "db", A)
    (processes := layout.shim_state("node-1") / "processes").mkdir(parents=True)
    (processes / "db.json").write_text("{]")

    damaged, *rest = sent(layout, monkeypatch, A, B)

    assert (damaged.folder, "is damaged" in damaged.reason) == (A, True)
    assert (type(rest[0]), rest[0].folder, rest[-2:]) == (Begin, B, [Block(0, b"b"), End()])
    assert not spool.parent.exists()


def test_a_volume_whose_pod_may_run_on_another_host_is_not_captured(layout, monkeypatch):
    host = {"name": "far", "boot_id": "b", "pid_namespace": "pid:[1]", "has_local_disk": False}
    mount(layout, "db", A)
    with running(*IDLE) as stranger, open(process_lock.take(layout.lock("forkserver"))) as lock:
        process_lock.name_holder(lock.fileno(), process_lock.Holder(stranger.pid, None))
        (layout.root / "run" / host_record.NAME).write_text(json.dumps(host))
        refused, *rest = sent(layout, monkeypatch, A, B)
    assert "cannot be paused from here" in refused.reason and rest[-1] == End()


@pytest.mark.release
def test_the_process_pauses_and_resumes_a_volume_s_pod_and_reports_a_missing_volume(layout):
    with running(*IDLE) as writer:
        record(layout, "db", writer)
        (layout.volumes / A / "file").write_text("a")
        limits = json.dumps({A: 60, f"{A}-missing": 1}).encode()
        output = subprocess.check_output(sender_command(layout.root), input=limits)
        assert os.waitid(os.P_PID, writer.pid, os.WCONTINUED | os.WNOHANG)
    found = [each for each in decoded(output) if each != records.Working()]
    assert found[0] == Failed(f"{A}-missing", "its directory is missing")
    assert found[-2:] == [Block(0, b"a"), End()]
