"""Turns the API's text into text that reaches the kernel as UTF-8, whatever the node's locale is.

Python encodes arguments, variables and paths by the locale. That is right for the machine's own
paths, whose names came from the kernel in the same way, and so the node keeps its locale.
"""

import sys


def of(text: str) -> str:
    """Return what `os.fsencode` turns into the UTF-8 of `text`. In a UTF-8 locale, it is `text`."""
    return of_bytes(text.encode(errors="surrogateescape"))


def of_bytes(word: bytes) -> str:
    """Decode bytes as `os.fsdecode` does, so that a process gets the very same ones (PEP 383)."""
    return word.decode(sys.getfilesystemencoding(), "surrogateescape")
