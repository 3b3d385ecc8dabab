"""`$(NAME)` references in commands, arguments and environment values. Pure.

    $(NAME)    the value of NAME; left as written if NAME is unknown
    $$         one dollar sign, so that $$(NAME) is the text $(NAME)
    $x         left as written
    $(a $(B))  left as written: a name goes up to the first closing parenthesis

Source: Kubernetes documentation, "Define Dependent Environment Variables".
"""

import re
from collections.abc import Mapping

from podling.node.kubelet.containers.references import MissingReferenceError

LIMIT = 16 << 20
"""The most characters of a container's variables, and of its arguments. Linux starts no process
with more than 6 MiB of both.
"""
_ENTRY = 64
"""What each variable or argument counts for besides its text."""
_REFERENCE = re.compile(r"\$(?:\$|\(([^)]*)\))")


class Allowance:
    """Counts variables or arguments, since a few references can stand for gigabytes."""

    def __init__(self) -> None:
        self._left = LIMIT

    def take(self, text: str) -> str:
        """Return `text`. Raises MissingReferenceError once all texts exceed the limit."""
        self._left -= len(text) + _ENTRY
        _check(self._left)
        return text


def _check(left: int) -> None:
    if left < 0:
        raise MissingReferenceError(
            f"the container's variables or arguments come to more than {LIMIT >> 20} MiB, "
            "which is more than a process can be given"
        )


def expand(text: str, values: Mapping[str, str]) -> str:
    """Return `text` with its `$(NAME)` references expanded; substituted values are not expanded
    again. Raises MissingReferenceError if the result exceeds the limit.

    >>> expand("$(GREETING) $$(GREETING) $(NOBODY)", {"GREETING": "hello"})
    'hello $(GREETING) $(NOBODY)'
    """
    left = LIMIT

    def replace(match: re.Match[str]) -> str:
        nonlocal left
        name = match.group(1)
        value = "$" if name is None else values.get(name, match.group(0))
        left -= len(value)
        _check(left)
        return value

    # Each `$(` after the last `)` would make the pattern search to the end in vain.
    closed = text.rfind(")") + 1
    return _REFERENCE.sub(replace, text[:closed]) + text[closed:].replace("$$", "$")


def names(text: str) -> list[str]:
    """The variables that `text` refers to."""
    return [name for name in _REFERENCE.findall(text, 0, text.rfind(")") + 1) if name]
