"""Every capture of a running database opens, and has all that was acknowledged before it."""

import contextlib
import io
import itertools
import shutil
import tempfile
import threading
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.operate.volumes import backup_stream, restoring, sending
from tests.contract.disks import A, at
from tests.podling.operate.volumes.databases import (
    COPIES,
    MAPPING,
    POSTGRES,
    SQLITE,
    count_mapping,
    count_postgres,
    count_redis,
    count_sqlite,
    postgres,
    python,
    redis,
)
from tests.podling.operate.volumes.families import Family
from tests.podling.operate.volumes.replication.pair import Pair, arrived
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]


def backed_up(top, family):
    """Return a function that captures a moment, and returns a directory that is made from it."""
    (layout := Layout.at(top / "a")).create()
    (volume := layout.volumes / at(A)).parent.mkdir(parents=True)
    volume.symlink_to(top / "volume")

    def restore():
        written = []
        sending.send_group(layout, [at(A)], family, 1.0, [0, 0, 0], written.append)
        stream = backup_stream.decode(io.BytesIO(b"".join(written)).read)
        assert restoring.restore(next(stream), stream, {0: top / "copy"})
        return top / "copy"

    return restore


def copied(top, family):
    """Like `backed_up`, but each moment is the earlier one with the changes that were sent."""
    (volume := Layout(top / "a").volumes / at(A)).parent.mkdir(parents=True)
    volume.symlink_to(top / "volume")
    pair = Pair(top / "a", top / "b")

    def restore():
        pair.copy(family)
        shutil.copytree(pair.holder.root, top / "c")
        arrived(Layout(top / "c")).rename(top / "copy")
        shutil.rmtree(top / "c")
        return top / "copy"

    return restore


@pytest.mark.parametrize("way", [backed_up, copied])
@pytest.mark.parametrize(
    ("serving", "count"),
    [
        pytest.param(lambda folder: python(SQLITE, folder), count_sqlite, id="sqlite"),
        pytest.param(lambda folder: python(MAPPING, folder), count_mapping, id="mmap"),
        pytest.param(redis, count_redis, id="redis"),
        pytest.param(postgres, count_postgres, id="postgres"),
    ],
)
def test_each_copy_has_what_was_acknowledged(way, serving, count, record_property):
    if not (POSTGRES and shutil.which("redis-server")):
        pytest.skip("this needs postgresql and redis-server")
    acknowledged, done = [0], threading.Event()

    def keep_writing(write):
        for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count(1)):
            write(number)
            acknowledged[0] = number

    with contextlib.ExitStack() as stack:
        top = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        top.chmod(0o777)
        (top / "volume").mkdir(0o700)
        pid, write = stack.enter_context(serving(top / "volume"))
        stack.callback((client := threading.Thread(target=keep_writing, args=(write,))).join)
        stack.callback(done.set)
        client.start()
        restore = way(top, family := Family(pid))
        for _ in range(COPIES):
            before = acknowledged[0]
            eventually(lambda before=before: acknowledged[0] > before, 60, lambda: "a write")
            before = acknowledged[0]
            assert count(restore()) >= before
            shutil.rmtree(top / "copy")
    pauses = sorted(family.pauses)
    record_property("pauses", [len(pauses), *pauses[len(pauses) // 2 :][:1], *pauses[-1:]])
