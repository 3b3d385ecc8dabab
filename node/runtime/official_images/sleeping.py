"""Recognizes the commands that make `sleep` the PID 1 of a BusyBox image. Pure.

It has no signal handler, so Linux drops its SIGTERM and it runs until the grace period is over.
Test suites rely on that to hold a pod in Terminating.
"""

import re
from collections.abc import Sequence
from posixpath import basename
from typing import Final

_ENDS_WITH_SLEEP: Final = re.compile(r"(^|[;\n]|&&)[ \t]*(exec +)?sleep +[\w.$]+;?$")


def is_sleep(argv: Sequence[str]) -> bool:
    """Return whether a command is `sleep`, or a script that ends with it and sets no trap."""
    match [*map(basename, argv[:1]), *argv[1:]]:
        case ["sleep", *_]:
            return True
        case ["sh", "-c" | "-ec", script, *_]:
            return "trap" not in script and bool(_ENDS_WITH_SLEEP.search(script.strip()))
    return False
