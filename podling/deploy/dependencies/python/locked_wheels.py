"""Tells from the file names in a lock which packages a version of Python would have to compile."""

import re
from collections import defaultdict
from typing import Final

_WHEEL: Final = re.compile(r'["/](\w[\w.]*-[^-"/]+)-([\w.]+)-([\w.]+)-(?:\w*linux[\w.]*|any)\.whl"')


def lacking(lock: str, python: str) -> int:
    """Return how many packages have wheels for Linux, but none for a Python like `python3.14`."""
    minor, fits = int(python.partition(".")[2]), defaultdict[str, bool](bool)
    for package, tag, abi in _WHEEL.findall(lock):
        is_stable = abi == "abi3" and any(int(it) <= minor for it in re.findall(r"cp3(\d+)", tag))
        fits[package] |= is_stable or abi in ("none", f"cp3{minor}")
    return sum(not each for each in fits.values())
