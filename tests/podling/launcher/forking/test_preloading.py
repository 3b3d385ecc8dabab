"""The byte-code of dataclasses is kept between starts."""

from dataclasses import make_dataclass
from pathlib import Path

from podling.launcher.forking.preloading import cached_dataclasses


def test_a_damaged_cache_is_written_once_and_holds_no_values(tmp_path: Path) -> None:
    cache, written = tmp_path / "cache", set()
    cache.write_bytes(b"{")
    for default in (1, 2):
        with cached_dataclasses(cache):
            assert make_dataclass("Point", [("x", int, default)], frozen=True)().x == default
        written.add(cache.stat().st_ino)
    assert len(written) == 1
    assert b"__init__" in cache.read_bytes()
