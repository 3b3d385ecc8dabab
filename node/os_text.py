"""Turns the API's text into text that reaches the kernel as UTF-8, whatever the node's locale is.

Python encodes arguments, variables and paths by the locale. That is right for the machine's own
paths, whose names came from the kernel in the same way, and so the node keeps its locale.
"""

import os


def of(text: str) -> str:
    """Return what `os.fsencode` turns into the UTF-8 of `text`. In a UTF-8 locale, it is `text`."""
    return os.fsdecode(text.encode(errors="surrogateescape"))
