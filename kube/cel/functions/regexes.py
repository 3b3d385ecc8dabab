"""Kubernetes' CEL regex library: `'abc 123'.find('[0-9]+')`.

Patterns come from users who write rules, so they run on RE2, which takes time linear in the input.
"""

from collections.abc import Callable, Iterator

from podling.kube.cel.functions.function import Function, method

ReplaceAll = Callable[[str, str, str], str]
"""RE2's replace-all, called with (text, pattern, replacement). `\\0` stands for the match."""

_MARKS = range(0xE000, 0xF8FF)  # characters that Unicode leaves to private use


def functions(replace_all: ReplaceAll) -> tuple[Function, ...]:
    def matches(text: str, pattern: str) -> Iterator[str]:
        """Yield the matches, by wrapping each in marker characters and reading back what they
        enclose.
        """
        opening, closing = _unused_marks(text)
        marked = replace_all(text, pattern, f"{opening}\\0{closing}")
        for part in marked.split(opening)[1:]:
            yield part.partition(closing)[0]

    def find(text: str, pattern: str) -> str:
        return next(matches(text, pattern), "")

    def find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
        found = list(matches(text, pattern))
        return found if limit < 0 else found[:limit]

    return (
        method("string", "find", ("string",), "string", find),
        method("string", "findAll", ("string",), "list<string>", find_all),
        method("string", "findAll", ("string", "int"), "list<string>", find_all),
    )


def _unused_marks(text: str) -> tuple[str, str]:
    unused = (chr(code) for code in _MARKS if chr(code) not in text)
    try:
        return next(unused), next(unused)
    except StopIteration:
        raise ValueError("the string contains every private-use character") from None
