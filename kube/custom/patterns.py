"""Compiles the regular expressions of CRD schemas with RE2, which matches in linear time.

Kubernetes passes `pattern` to Go's engine, which is RE2 too. Python's own engine reads some
patterns differently and backtracks without end on others, so that one CRD could hang a server.
"""

from collections.abc import Callable
from functools import lru_cache

import re2

_OPTIONS = re2.Options()
_OPTIONS.log_errors = False

_GO_TEXTS = {
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "trailing \\": "trailing backslash at end of expression",
    "invalid repetition size": "invalid repeat count",
    "invalid named capture group": "invalid named capture",
    "no argument for repetition operator": "missing argument to repetition operator",
    "pattern too large - compile failed": "expression too large",
}
"""Maps RE2's error texts to Go's wording of the same errors."""


class PatternError(ValueError):
    """The pattern is not a valid regular expression. The message is Go's."""


@lru_cache(maxsize=4096)
def matcher(pattern: str) -> Callable[[str], object]:
    """Return a function that is truthy for strings that contain a match. Raises PatternError."""
    # A set of one pattern answers yes or no in a tenth of the time that a match object takes.
    patterns = re2.Set.SearchSet(_OPTIONS)
    match: Callable[[str], object] = patterns.Match
    try:
        patterns.Add(pattern)
        patterns.Compile()
    except re2.error:
        # Fall back to a single pattern, which reports syntax errors and allows a larger size than a
        # set.
        match = _searcher(pattern)
    return match


def _searcher(pattern: str) -> Callable[[str], object]:
    try:
        search: Callable[[str], object] = re2.compile(pattern, _OPTIONS).search
    except re2.error as error:
        found = error.args[0]
        text = found.decode(errors="replace") if isinstance(found, bytes) else str(found)
        what, _, where = text.partition(": ")
        why = f"error parsing regexp: {_GO_TEXTS.get(what, what)}: `{where or pattern}`"
        raise PatternError(why) from None
    return search
