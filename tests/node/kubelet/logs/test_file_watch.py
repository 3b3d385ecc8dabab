"""A watch reports changes without polling, and nothing else."""

import asyncio
from contextlib import closing

from podling.node.kubelet.logs.file_watch import FileWatch
from tests.node.kubelet.volumes.mounting import descriptors

INOTIFY = "anon_inode:inotify"


async def test_each_change_is_reported_once_and_no_descriptor_is_left(tmp_path):
    calls = []
    file = tmp_path / "a"
    before = descriptors(INOTIFY)

    async def reports(change):
        calls.clear()
        change()
        for _ in range(5):  # The kernel has queued the event before the change returns.
            await asyncio.sleep(0)
        return len(calls)

    for _ in range(2):  # The second watch gets the descriptor of the first.
        with closing(FileWatch(tmp_path, lambda: calls.append(1), 9999)) as watch:
            assert await reports(file.touch) == 1
            assert await reports(lambda: file.write_text("x")) == 1
            assert await reports(file.read_text) == 0
            assert await reports(lambda: file.rename(tmp_path / "b")) == 1
            assert await reports((tmp_path / "b").unlink) == 1
        watch.close()
    FileWatch(tmp_path / "missing", list).close()
    assert descriptors(INOTIFY) == before
