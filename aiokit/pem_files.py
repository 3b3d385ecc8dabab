"""Reads certificates and keys that people provide."""

import codecs
from pathlib import Path


def read(path: Path | str) -> bytes:
    """Return a PEM file without the byte order mark of some editors, which gRPC cannot skip.

    Raises OSError.
    """
    return Path(path).read_bytes().removeprefix(codecs.BOM_UTF8)
