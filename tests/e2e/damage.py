"""Damages a store's files, as a failing disk would."""

from pathlib import Path


def damage_log(data: Path) -> None:
    segment = max((data / "wal").glob("*.wal"))
    content = bytearray(segment.read_bytes())
    content[len(content.rstrip(b"\0")) // 2] ^= 4
    segment.write_bytes(content)
