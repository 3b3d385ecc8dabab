"""Reading a node's kept logs, plain and compressed."""

import shutil
from compression import zstd
from pathlib import Path
from random import Random

import pytest

from podling.node.kubelet.logs.kept import segments, upkeep
from tests.node.kubelet.logs.kept.made_logs import START, Kept, append, record


@pytest.fixture
def kept(tmp_path):
    return Kept(tmp_path)


def test_every_query_gives_what_filtering_all_lines_in_time_order_gives(kept):
    rng = Random(1)
    texts = [
        f"{at} {rng.choice(['hay'] * 9 + ['pin'])} {'.' * rng.randrange(4000)}" for at in range(900)
    ]
    owners = [at // 450 * 2 + rng.randrange(2) for at in range(900)]
    for file in range(4):
        own = (record(at, text) for at, text in enumerate(texts) if owners[at] == file)
        kept.add(*own, service=("web", "db")[file % 2], is_deleted=file < 3)
    upkeep.tend(kept.shelf, START)

    assert kept.texts() == texts
    assert kept.texts(service="db") == [it for at, it in enumerate(texts) if owners[at] % 2]
    assert kept.texts(tail=0) == kept.texts(search="stdout") == []
    for since, search, tail in [(0, "", 1), (0, "", 500), (0, "pin", 60), (431, "pin", 999)]:
        wanted = [each for each in texts[since:] if search in each][-tail:]
        assert kept.texts(since=START + since, search=search, tail=tail) == wanted


@pytest.mark.parametrize("is_deleted", [False, True])
def test_the_pieces_of_a_long_line_are_joined_and_searched_as_one(kept, is_deleted):
    count = 2 * segments.BLOCK // 16384
    kept.add(
        *(record(at, "x" * 16384, "P") for at in range(count)),
        record(100, b"Trace\xc3", "P"),
        record(101, b"between \xff", stream="stderr"),
        record(102, b"\xa9back"),
        record(103, "no line break", "P"),
        is_deleted=is_deleted,
    )
    upkeep.tend(kept.shelf, START)

    long = "x" * 16384 * count + "Trace\xe9back"
    assert kept.texts() == [long, r"between \xff", "no line break"]
    assert kept.texts(search="Trace\xe9back") == [long]


def test_a_position_survives_compression_a_half_written_record_and_a_clock_that_steps_back(kept):
    second = record(2, "two")
    path = kept.add(record(1, "one"), second[:35], is_deleted=False)
    assert kept.texts() == ["one"]
    assert kept.texts(after=kept.position) == []

    append(path, second[35:])
    path.unlink()
    kept.add(record(-500, "three"))
    upkeep.tend(kept.shelf, START)

    assert kept.texts(after=kept.position) == ["three", "two"]
    assert kept.texts(after=kept.position) == []


def test_the_oldest_files_go_first_and_leave_a_mark_where_they_are_missed(kept):
    for at in (3, 1, 2):
        kept.add(record(at, f"line {at}"))
    upkeep.tend(kept.shelf, START)
    size = max(each.stat().st_blocks for each in kept.shelf.folder.iterdir()) * 512

    upkeep.tend(kept.shelf, START, budget=2 * size)
    mark, *rest = kept.texts()
    assert "had reached their 1 GiB" in mark and rest == ["line 2", "line 3"]
    assert kept.texts(tail=2) == kept.texts(since=START + 2) == rest

    upkeep.tend(kept.shelf, START + 14 * 86400 + 2.5)
    assert kept.texts() == [
        "n has dropped lines up to here, as they were more than 14 days old",
        "line 3",
    ]


def test_a_damaged_file_is_marked_and_hides_no_other(kept):
    for at in range(3):
        kept.add(record(at, f"line {at}"))
    upkeep.tend(kept.shelf, START)
    first, second, _ = sorted(kept.shelf.folder.iterdir())
    first.write_bytes(b"")
    second.write_bytes(second.read_bytes().replace(b"line", b"lime"))

    for texts in (kept.texts(), kept.texts(tail=5)):
        assert ["cannot read lines of web" in each for each in texts] == [True, True, False]


def test_a_crash_after_compressing_repeats_no_line(kept):
    path = kept.add(record(1, "one"))
    upkeep.tend(kept.shelf, START)
    [packed] = kept.shelf.folder.iterdir()
    (kept.shelf.folder / "1_web.log").write_bytes(zstd.decompress(packed.read_bytes()))
    (kept.shelf.folder / f".{path.name}.new").touch()

    assert kept.texts() == ["one"]
    upkeep.tend(kept.shelf, START)
    assert [*kept.shelf.folder.iterdir()] == [packed]


def test_format_1_still_opens(kept):
    kept.shelf.folder.mkdir()
    for file in Path(__file__).with_name("format_1").iterdir():
        shutil.copy(file, kept.shelf.folder / file.name.replace("%", ":"))
    kept.newest = 3

    assert kept.texts()[1:] == ["compressed", "plain"]
    assert "14 days" in kept.texts()[0]
