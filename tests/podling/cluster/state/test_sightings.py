"""The journals of a drill."""

import contextlib

import pytest

from podling.cluster.state.sightings import BYTES_MAX, REFUSED, Reader, Sighting, append


@pytest.fixture
def reader(tmp_path):
    with contextlib.closing(Reader(tmp_path / "journal")) as reader:
        yield reader


def test_a_journal_stays_bounded_and_its_reader_misses_nothing(tmp_path, reader):
    assert reader.read() == []
    for turn in range(5):
        written = [Sighting(turn, REFUSED, letter * (BYTES_MAX // 5)) for letter in "ab"]
        for sighting in written:
            append(tmp_path / "journal", sighting)
        assert reader.read() == written
        assert sum(file.stat().st_size for file in tmp_path.iterdir()) < BYTES_MAX


def test_an_unfinished_line_is_awaited_and_a_torn_one_skipped(tmp_path, reader):
    with (tmp_path / "journal").open("wb", buffering=0) as file:
        file.write(b'[0, "ref[1, "refused"]\n[2, "ref')
        assert reader.read() == []
        file.write(b'used"]\n')
    assert reader.read() == [Sighting(2, REFUSED)]


def test_an_entry_that_cannot_be_written_is_dropped_and_later_ones_are_kept(tmp_path):
    journal = tmp_path / "missing" / "journal"
    append(journal, Sighting(0, REFUSED))
    journal.parent.mkdir()
    append(journal, Sighting(1, REFUSED))
    with contextlib.closing(Reader(journal)) as reader:
        assert reader.read() == [Sighting(1, REFUSED)]
