"""Undoes one layer of the escapes of JSON, YAML, Go, Python, shells, URLs and HTML. Pure."""

import html
import re
import sys

ESCAPE = re.compile(
    r"""
      (?P<hex>(?:\\x[0-9a-fA-F]{2}|%[0-9a-fA-F]{2})+)
    | (?P<octal>(?:\\[0-3][0-7]{2})+)
    | (?P<utf16>(?:\\u[0-9a-fA-F]{4})+)
    | (?P<code>\\U[0-9a-fA-F]{8}|\\u\{[0-9a-fA-F]{1,6}\})
    | (?P<entity>&\#?\w{1,8};)
    | (?P<nothing>\\\n(?:[ \t]+|\+*)|\x1b\[[0-9;]*m)  # A continued line, or a color.
    | \\.
    | ''
    """,
    re.VERBOSE,
)
_LETTERS = dict(zip("0abtnvfreN_LP", "\0\a\b\t\n\v\f\r\x1b\x85\xa0\u2028\u2029", strict=True))
_LATIN_1 = {0xDC00 + byte: byte for byte in range(0x80, 0x100)}


def may_be_in(text: str) -> bool:
    """Return False for most texts without an escape, far sooner than `ESCAPE` would."""
    return any(start in text for start in "\\%&\x1b'")


def undo(escape: re.Match[str]) -> str:
    """Return the text for which a match of `ESCAPE` stands."""
    text = escape[0]
    match escape.lastgroup:
        case "hex":
            return as_text(bytes.fromhex(re.sub(r"\\x|%", "", text)))
        case "octal":
            return as_text(bytes(int(each, 8) for each in text.split("\\")[1:]))
        case "utf16":
            return bytes.fromhex(text.replace("\\u", "")).decode("utf-16-be", "replace")
        case "code":
            return chr(min(int(text[2:].strip("{}"), 16), sys.maxunicode))
        case "entity":
            return html.unescape(text)
        case "nothing":
            return ""
    return _LETTERS.get(text[1], text[1])


def as_text(data: bytes) -> str:
    r"""Decode UTF-8, and other bytes as Latin-1: `\xe4` is a byte in Go, but a letter in YAML."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode(errors="surrogateescape").translate(_LATIN_1)
