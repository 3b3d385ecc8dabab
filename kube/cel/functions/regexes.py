"""CEL's `matches` and Kubernetes' regex library: `'abc 123'.find('[0-9]+')`.

Patterns come from users who write rules, so they run on RE2, which takes time linear in the input.
The CEL library's own `matches` compiles its pattern at every call, which can take a tenth of a
second, so ours runs in its place.
"""

from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from typing import Any, Final

import re2

from podling.kube.cel import patience
from podling.kube.cel.functions.function import Function, method

MATCHES: Final = "@matches"
_OPTIONS = re2.Options()
_OPTIONS.log_errors = False
_OPTIONS.never_capture = True


@lru_cache(maxsize=128)  # RE2 lets each pattern take up to 8 MB.
def _compiled(pattern: str) -> Any:
    """Return the compiled pattern or the text of its error, which can take as long to find."""
    try:
        return re2.compile(pattern.encode(), _OPTIONS)
    except re2.error as error:
        reason = error.args[0].decode(errors="replace")
        if reason.startswith("pattern too large"):
            return f"regular expression too large: {reason}"
        return f"invalid regular expression: {reason}"


def problem(pattern: str) -> str | None:
    """Return the error of a pattern, or None if it is valid."""
    compiled = _compiled(pattern)
    return compiled if isinstance(compiled, str) else None


def _matches(text: str, pattern: str) -> bool:
    if isinstance(compiled := _compiled(pattern), str):
        raise ValueError(compiled)
    return compiled.search(text.encode()) is not None


def _found(compiled: Any, text: bytes) -> Iterator[str]:
    """Yield the matches. As in Go, an empty match does not count right after another match."""
    previous = -1
    for match in compiled.finditer(text):
        if patience.CURRENT.get().is_over():  # Each search can read all the remaining text.
            raise patience.Overdue
        start, end = match.span()
        if start == end and (end == previous or _splits_character(text, end)):
            continue
        previous = end
        yield text[start:end].decode()


def _splits_character(text: bytes, offset: int) -> bool:
    return offset < len(text) and 0x80 <= text[offset] < 0xC0


def _find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
    if error := problem(pattern):
        raise ValueError(f"Illegal regex: {error}")
    return list(islice(_found(_compiled(pattern), text.encode()), None if limit < 0 else limit))


def _find(text: str, pattern: str) -> str:
    return "".join(_find_all(text, pattern, 1))


FUNCTIONS = (
    method("string", "find", ("string",), "string", _find),
    method("string", "findAll", ("string",), "list<string>", _find_all),
    method("string", "findAll", ("string", "int"), "list<string>", _find_all),
)
STAND_INS = (
    method("string", MATCHES, ("string",), "bool", _matches),
    Function(MATCHES, ("string", "string"), "bool", _matches),
)
"""The functions that run in place of `matches`."""
