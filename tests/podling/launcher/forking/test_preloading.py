"""The byte-code of dataclasses and regular expressions is kept between starts."""

import re
from dataclasses import make_dataclass
from pathlib import Path

import pytest

from podling.launcher.forking.preloading import cached_dataclasses, cached_patterns


def test_a_damaged_cache_is_written_once_and_holds_no_values(tmp_path: Path) -> None:
    cache, written = tmp_path / "cache", set()
    cache.write_bytes(b"{")
    for default in (1, 2):
        with cached_dataclasses(cache):
            assert make_dataclass("Point", [("x", int, default)], frozen=True)().x == default
        written.add(cache.stat().st_ino)
    assert len(written) == 1
    assert b"__init__" in cache.read_bytes()


def test_patterns_from_the_cache_equal_those_that_are_translated(tmp_path: Path) -> None:
    cache, written = tmp_path / "cache", set()
    sources = [(r"(?P<word>[a-zä]+)-(\d)", 0), ("(?i)a|b", re.M), ("a", re.I), ("a", 0), (b"a", 0)]
    expected = [re.compile(*each) for each in sources]
    for _ in range(2):
        re.purge()
        with cached_patterns(cache):
            patterns = [re.compile(*each) for each in sources]
            with pytest.raises(re.error):
                re.compile("(")
        assert patterns == expected  # This compares their code, too.
        assert patterns[0].sub(r"\2\g<word>", "bär-1") == "1bär"
        written.add(cache.stat().st_ino)
    assert len(written) == 1
