"""Escapes property names as CEL identifiers: `foo-bar` becomes `self.foo__dash__bar`.

Source: the Kubernetes page "CustomResourceDefinitions", section on validation rules.
"""

import re
from typing import Final

RESERVED: Final = frozenset((
    "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function",
    "if", "import", "let", "loop", "package", "namespace", "return", "var", "void", "while",
))  # fmt: skip
_LITERALS = {"true", "false", "null", "in"}
_ESCAPED = {"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"}
_SPECIAL = re.compile(r"__|[./-]")
_UNESCAPED = {escaped: plain for plain, escaped in _ESCAPED.items()}
_ESCAPES = re.compile("|".join(_UNESCAPED))
_ESCAPABLE = re.compile(r"[A-Za-z_./-][A-Za-z0-9_./-]*", re.ASCII)


def escape(name: str) -> str | None:
    """Return a property's CEL identifier, or None if expressions cannot name it, as with `1st`."""
    if name in RESERVED:
        return f"__{name}__"
    if _ESCAPABLE.fullmatch(name) is None:
        return None
    return _SPECIAL.sub(lambda match: _ESCAPED[match[0]], name)


def names(name: str) -> tuple[str, ...]:
    """Return the names that select a property after a dot, where most reserved words are allowed
    too.
    """
    identifier = escape(name)
    if identifier is None:
        return ()
    return (identifier, name) if name in RESERVED - _LITERALS else (identifier,)


def unescape(identifier: str) -> str:
    """Return the property that a CEL identifier names."""
    word = identifier.removeprefix("__").removesuffix("__")
    if word in RESERVED:
        return word
    return _ESCAPES.sub(lambda match: _UNESCAPED[match[0]], identifier)
