"""Reads `.env` files, and replaces the variables in the values of a compose file. Pure."""

import re
from collections import ChainMap
from collections.abc import Callable, Mapping

_DOLLAR = re.compile(r"\$(?:(\$)|([A-Za-z_]\w*)|\{)", re.ASCII)
_BRACED = re.compile(r"([A-Za-z_]\w*)(?:(:?)([-+?])(.*))?", re.ASCII | re.DOTALL)
_NESTING_MAX = 20
_TEXT_MAX = 1 << 20
EXPANDED_MAX = 16 << 20
"""The most characters in all values of a file, once their variables are replaced."""
TOO_LARGE = "its values are larger than 16 MiB once their variables are replaced"
_BLANK = re.compile(r"(?:\s+|#.*)*")
_ASSIGNMENT = re.compile(
    r"""(?:export[ \t]+)?(?P<name>[-.\w]+)[ \t]*
    (?:[=:][ \t]*+(?:
        '(?P<single>(?>(?:[^'\\]+|\\'?)*))'[ \t]*(?:\#.*)?
      | "(?P<double>(?>(?:[^"\\]+|\\[\s\S])*))"[ \t]*(?:\#.*)?
      | (?P<bare>(?!['"]).*)
    ))?$""",
    re.ASCII | re.MULTILINE | re.VERBOSE,
)
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t", '"': '"', "\\": "\\"}


def interpolate(text: str, known: Mapping[str, str], unset: Callable[[str, str], str]) -> str:
    """Replace `$NAME`, `${NAME}`, their forms with `-`, `+` and `?`, and `$$`.

    `unset` gets the name of an unknown variable and how it was written, and returns what takes its
    place. Raises ValueError.
    """
    result, at = "", 0
    while found := _DOLLAR.search(text, at):
        end = found.end() if found[1] or found[2] else _closing(text, found.end()) + 1
        result += text[at : found.start()]
        written, at = text[found.start() : end], end
        result += found[1] or _value(found[2] or written[2:-1], written, known, unset)
        if len(result) > _TEXT_MAX:
            raise ValueError("a value is larger than 1 MiB")
    return result + text[at:]


def names_in(text: str) -> set[str]:
    """Return the variables that `interpolate` may read."""
    return set(re.findall(r"\$(?:\$|\{?([A-Za-z_]\w*))", text, re.ASCII)) - {""}


def _closing(text: str, start: int) -> int:
    depth = 1
    for at in range(start, len(text)):
        depth += {"{": 1, "}": -1}.get(text[at], 0)
        if not depth:
            return at
        if depth > _NESTING_MAX:
            raise ValueError(f"variables are nested more than {_NESTING_MAX} levels deep")
    raise ValueError("a `${` is not closed; write `$$` for a dollar sign")


def _value(
    inner: str, written: str, known: Mapping[str, str], unset: Callable[[str, str], str]
) -> str:
    if not (parts := _BRACED.fullmatch(inner)):
        raise ValueError("a `${...}` does not name a variable; write `$$` for a dollar sign")
    name, colon, operator, rest = parts.groups()
    is_set = bool(known.get(name)) if colon else name in known
    if operator == "+":
        return interpolate(rest, known, unset) if is_set else ""
    if is_set:
        return known[name]
    if operator == "?":
        raise ValueError(f"the variable {name} must be set" + (f": {rest}" if rest else ""))
    return interpolate(rest, known, unset) if operator else unset(name, written)


def read_env(
    text: str,
    known: Mapping[str, str] | None = None,
    note: Callable[[str], None] = print,
    earlier: Mapping[str, str] | None = None,
) -> dict[str, str]:
    """Parse a `.env` file. Raises ValueError, whose message never quotes a value.

    If `known` is given, variables outside single quotes are replaced, as in Compose. They are
    looked up in `known`, then in the file itself, and then in `earlier`.
    """
    values: dict[str, str] = {}

    def keep(_: str, written: str) -> str:
        note(f"the value of {name} has a `$` that names no variable, so it is kept as typed")
        return written

    visible = ChainMap(dict(known or {}), values, dict(earlier or {}))
    at = size = 0
    while (blank := _BLANK.match(text, at)) and (at := blank.end()) < len(text):
        if not (found := _ASSIGNMENT.match(text, at)):
            line = text.count("\n", 0, at) + 1
            if "\N{NO-BREAK SPACE}" in text[at:].partition("\n")[0]:
                raise ValueError(f"line {line} is not NAME=VALUE, and has a no-break space")
            raise ValueError(f"line {line} is not NAME=VALUE, or its quotes do not match")
        name, at = found["name"], found.end()
        if found["single"] is not None:
            values[name] = found["single"].replace("\\'", "'")
        elif (value := _unquoted(found, "$" if known is None else "$$")) is not None:
            values[name] = value if known is None else interpolate(value, visible, keep)
        elif known and name in known:
            values[name] = known[name]
        size += len(values.get(name, ""))
        if size > EXPANDED_MAX:
            raise ValueError(TOO_LARGE)
    return values


def _unquoted(found: re.Match[str], dollar: str) -> str | None:
    if found["double"] is not None:
        escapes = _ESCAPES | {"$": dollar}
        return re.sub(r"\\(.)", lambda it: escapes.get(it[1], it[0]), found["double"])
    return None if found["bare"] is None else found["bare"].partition(" #")[0].rstrip()
