import asyncio
from pathlib import Path

import pytest

from podling.node.kubelet.logs import log_reader
from podling.node.kubelet.logs.log_lines import LogOptions
from tests.node.kubelet.volumes.mounting import descriptors
from tests.waiting import until

HEAD = "2026-01-31T12:00:00.000000000Z stdout F "


def write(path: Path, *lines: str) -> None:
    with path.open("a", encoding="utf-8") as out:
        out.writelines(f"{HEAD}{line}\n" for line in lines)


async def whole(path: Path, options: LogOptions) -> bytes:
    pieces = log_reader.read(path, options, lambda: True, asyncio.Event())
    return b"".join([piece async for piece in pieces])


async def test_a_missing_log_is_empty(tmp_path: Path) -> None:
    assert await whole(tmp_path / "0.log", LogOptions()) == b""


async def test_a_long_log_is_read_from_its_end(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    write(path, *(f"line {number} {'x' * 100}" for number in range(5000)))
    found = (await whole(path, LogOptions(tail_lines=1200))).splitlines()
    assert len(found) == 1200
    assert found[0].startswith(b"line 3800 ")
    assert found[-1].startswith(b"line 4999 ")
    assert len((await whole(path, LogOptions())).splitlines()) == 5000
    assert len((await whole(path, LogOptions(tail_lines=9000))).splitlines()) == 5000
    assert await whole(path, LogOptions(tail_lines=0)) == b""


@pytest.mark.parametrize("tail", [None, 2])
async def test_what_is_written_while_a_log_is_read_is_left_out(
    tmp_path: Path, tail: int | None
) -> None:
    """The container may write as fast as that."""
    path = tmp_path / "0.log"
    write(path, "one", "two")
    found = []
    async for piece in log_reader.read(
        path, LogOptions(tail_lines=tail), lambda: False, asyncio.Event()
    ):
        found.append(piece)
        assert len(found) < 5, "it never ends"
        write(path, "more")
    assert b"".join(found) == b"one\ntwo\n"


async def test_a_rotated_log_is_followed_into_its_successor(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    write(path, "one")
    pieces = log_reader.read(path, LogOptions(follow=True), lambda: False, asyncio.Event())
    async with asyncio.timeout(15):
        assert await anext(pieces) == b"one\n"
        path.rename(tmp_path / "0.log.1")
        write(path, "two")
        assert await anext(pieces) == b"two\n"
    await pieces.aclose()


async def test_a_half_written_line_is_waited_for(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    write(path, "one")
    pieces = log_reader.read(path, LogOptions(follow=True), lambda: False, asyncio.Event())
    async with asyncio.timeout(15):
        assert await anext(pieces) == b"one\n"
        with path.open("a", encoding="utf-8") as out:
            out.write(f"{HEAD}tw")
            out.flush()
            await asyncio.sleep(0.01)
            out.write("o\n")
        assert await anext(pieces) == b"two\n"
    await pieces.aclose()


async def test_a_log_that_comes_later_is_followed(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    pieces = log_reader.read(path, LogOptions(follow=True), lambda: False, asyncio.Event())
    first = asyncio.ensure_future(anext(pieces))  # noqa: TID251
    await asyncio.sleep(0)
    write(path, "one")
    async with asyncio.timeout(15):
        assert await first == b"one\n"
    await pieces.aclose()


async def test_a_follower_rests_between_writes_and_ends_at_its_limit(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    looks = []
    pieces = []
    before = descriptors("anon_inode:inotify")
    options = LogOptions(follow=True, limit_bytes=6)
    write(path, "one")

    async def follow():
        async for piece in log_reader.read(path, options, lambda: looks.append(1), asyncio.Event()):
            pieces.append(piece)

    async def rotate():
        await until(lambda: pieces)
        path.rename(tmp_path / "old")
        await until(lambda: len(looks) > 1)
        for _ in range(20):
            await asyncio.sleep(0)
        assert len(looks) < 10
        write(path, "two")

    async with asyncio.timeout(30):
        await asyncio.gather(follow(), rotate())
    assert (pieces, descriptors("anon_inode:inotify")) == ([b"one\n", b"tw"], before)


async def test_a_long_log_comes_in_pieces_between_which_others_run(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    order = []
    write(path, "skipped", *["x" * 40_000] * 2)
    asyncio.get_running_loop().call_soon(order.append, "other")
    async for piece in log_reader.read(path, LogOptions(tail_lines=2), bool, asyncio.Event()):
        order.append(len(piece))
        write(path, "late")
    assert order == [40_001, "other", 40_001]


async def test_the_last_byte_of_a_log_may_begin_a_block(tmp_path: Path) -> None:
    line = "x" * (log_reader.BLOCK - len(HEAD))
    write(tmp_path / "0.log", line)
    assert await whole(tmp_path / "0.log", LogOptions()) == f"{line}\n".encode()


async def test_others_run_while_the_beginning_of_a_long_tail_is_sought(tmp_path: Path) -> None:
    path, line = tmp_path / "0.log", "x" * 1000
    write(path, "skipped", "first", *[line] * 3000)
    order = []
    asyncio.get_running_loop().call_soon(order.append, "other")
    async for piece in log_reader.read(path, LogOptions(tail_lines=3001), bool, asyncio.Event()):
        order.append(piece)
    assert order[0] == "other"
    assert b"".join(order[1:]).decode().splitlines() == ["first", *[line] * 3000]
