"""Encodes and decodes the `Warning` header of a response. Pure.

    Warning: 299 - "unknown field \\"spec.foo\\"", 299 - "duplicate field \\"data.a\\""

RFC 7234, section 5.5: code 299, no agent, a quoted text. Source of the limits: k8s.io/apiserver,
`endpoints/filters/warning.go`.
"""

import re
from collections.abc import Mapping, Sequence

NAME = "Warning"
TOTAL_MAX = 4096
"""The most characters in all warnings. Beyond it, each is cut to TEXT_MAX and the last are dropped,
because Python's HTTP client rejects headers over 64 KiB.
"""
TEXT_MAX = 256
_FORBIDDEN = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_BEGIN, _END = '299 - "', '"'
_BETWEEN = f"{_END}, {_BEGIN}"


def encode(texts: Sequence[str]) -> dict[str, str]:
    """Return the `Warning` header for `texts`, or no header if there are none.

    As upstream, a text with a control character, such as a line break, is left out.
    """
    texts = [text for text in texts if not _FORBIDDEN.search(text)]
    if not texts:
        return {}
    return {NAME: _BEGIN + _BETWEEN.join(map(_quotable, _limited(texts))) + _END}


def decode(headers: Mapping[str, str]) -> list[str]:
    """The texts in headers made by `encode`."""
    header = headers.get(NAME, "")
    if not header:
        return []
    quoted = header.removeprefix(_BEGIN).removesuffix(_END).split(_BETWEEN)
    return [text.replace('\\"', '"').replace("\\\\", "\\") for text in quoted]


def _limited(texts: Sequence[str]) -> Sequence[str]:
    if sum(map(len, texts)) <= TOTAL_MAX:
        return texts
    shown: list[str] = []
    written = 0
    for text in texts:
        if written >= TOTAL_MAX:
            break
        shown.append(text[:TEXT_MAX])
        written += len(shown[-1])
    return shown


def _quotable(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"')
