"""Checks the text that users give for headers, URLs and regular expressions. Pure."""

import re
from typing import Any

import re2

PATTERN_BYTES_MAX = 256 << 10
"""The memory that one compiled regular expression may take."""
FRAMING = frozenset(
    {"connection", "content-length", "keep-alive", "proxy-connection", "te", "transfer-encoding"}
    | {"upgrade"}
)
"""The headers that describe one connection or delimit a message. Only the proxy writes them."""

_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_NOT_IN_URL = re.compile(r"[^\x21-\x7e]")


def check_header(name: str, value: str) -> None:
    """Raise ValueError unless a route may write this header."""
    if not _TOKEN.fullmatch(name):
        raise ValueError(f"{name!r} is not a valid name for a header or cookie")
    if name.lower() in FRAMING:
        raise ValueError(f"the header {name} cannot be changed")
    if _CONTROL.search(value):
        raise ValueError(f"{value!r} contains a control character")


def check_url_text(text: str) -> None:
    """Raise ValueError unless `text` can be part of a URL."""
    if _NOT_IN_URL.search(text):
        raise ValueError(f"{text!r} contains a space or a character that must be percent-encoded")


def pattern(text: bytes) -> Any:
    """Compile an RE2 expression for bytes, which matches in linear time. Raises ValueError."""
    options = re2.Options()
    options.log_errors = False
    options.encoding = re2.Options.Encoding.LATIN1  # So `.` also matches bytes that are not UTF-8.
    options.max_mem = PATTERN_BYTES_MAX
    try:
        return re2.compile(text, options)
    except re2.error as error:
        reason = error.args[0].decode(errors="replace")
        raise ValueError(f"{text.decode()!r} is not a valid RE2 expression: {reason}") from None


def steps(compiled: Any) -> float:
    """Return the most instructions that one byte can cost. Each may copy the groups' positions."""
    return float(compiled.programsize * (1 + compiled.groups / 20))
