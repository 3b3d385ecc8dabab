"""Parses the WWW-Authenticate headers of a response (RFC 9110, section 11.6.1). Pure."""

import re
from collections.abc import Iterable

_ITEM = re.compile(r'([\w.+/~-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,]*)))?')


def parse(headers: Iterable[str]) -> dict[str, dict[str, str]]:
    """Return the parameters of each authentication scheme, with lowercase names."""
    schemes: dict[str, dict[str, str]] = {}
    for header in headers:
        parameters: dict[str, str] = {}
        for item in _ITEM.finditer(header):
            name, quoted, bare = item.groups()
            if quoted is not None:
                parameters[name.lower()] = re.sub(r"\\(.)", r"\1", quoted)
            elif bare is not None:
                parameters[name.lower()] = bare
            else:
                parameters = {}
                schemes.setdefault(name.lower(), parameters)
    return schemes
