"""Links of servers behind `/proxy`, made to lead through it. Pure.

    Location: /login              /api/v1/namespaces/default/pods/web/proxy/login
    <img src="/logo.png">         the same
    <a href="b">, other hosts     as they are

Source: what k8s.io/apimachinery's `util/proxy` rewrites.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from html import escape, unescape
from html.parser import HTMLParser
from urllib.parse import urlsplit, urlunsplit

_LINKS = frozenset(
    {
        "action", "background", "cite", "classid", "codebase", "data", "formaction", "href", "icon",
        "longdesc", "poster", "profile", "src", "usemap",
    }
)  # fmt: skip
"""Attributes that hold a URL."""
_ATTRIBUTE = re.compile(
    rf"""(\s(?:{"|".join(sorted(_LINKS))})\s*=\s*)("[^"]*"|'[^']*'|[^\s"'>]+)""", re.IGNORECASE
)


@dataclass(frozen=True, slots=True)
class ProxiedLinks:
    """Of one request."""

    prefix: str
    """The path of `/proxy`, without a slash at its end."""
    own_host: str
    """By which the client calls this server."""
    hosts: frozenset[str]
    """By which the server behind may call itself."""

    def url(self, url: str) -> str:
        """Where a URL leads through the proxy; as it is if it leads elsewhere."""
        try:
            parts = urlsplit(url)
        except ValueError:
            return url
        is_own = parts.netloc == self.own_host
        if parts.netloc and not is_own and parts.netloc not in self.hosts:
            return url
        if not parts.path.startswith("/"):
            return url
        scheme, host = (parts.scheme, parts.netloc) if is_own else ("", "")
        path = parts.path
        if not path.startswith(self.prefix):
            path = self.prefix + path
        return urlunsplit((scheme, host, path, parts.query, parts.fragment))

    def page(self, html: bytes) -> bytes:
        """A page with its links rewritten; all other bytes stay."""
        text = html.decode("utf-8", "surrogateescape")
        tags = _Tags()
        tags.feed(text)
        tags.close()
        return self._rewritten(text, tags.found).encode("utf-8", "surrogateescape")

    def _rewritten(self, text: str, tags: Iterable[tuple[int, int]]) -> str:
        parts, at = [], 0
        for start, end in tags:
            parts += [text[at:start], _ATTRIBUTE.sub(self._attribute, text[start:end])]
            at = end
        return "".join((*parts, text[at:]))

    def _attribute(self, found: re.Match[str]) -> str:
        name, value = found.groups()
        quote = value[0] if value[0] in "\"'" else ""
        before = unescape(value.strip(quote) if quote else value)
        after = self.url(before)
        return found[0] if after == before else f"{name}{quote}{escape(after)}{quote}"


class _Tags(HTMLParser):
    """Finds where start tags are, but not in scripts, styles and comments."""

    def __init__(self) -> None:
        super().__init__(convert_charrefs=False)
        self.found: list[tuple[int, int]] = []
        self._lines = [0]

    def feed(self, data: str) -> None:
        self._lines += [found.end() for found in re.finditer("\n", data)]
        super().feed(data)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        line, column = self.getpos()
        start = self._lines[line - 1] + column
        self.found.append((start, start + len(self.get_starttag_text() or "")))
