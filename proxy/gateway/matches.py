"""Reads the matches of HTTPRoutes and GRPCRoutes, and ranks them by precedence. Pure."""

import re
from collections.abc import Callable, Iterable

from podling.kube.objects.meta import Object
from podling.proxy.http_core.table import Match, PathType, ValueMatch

Precedence = tuple[int, ...]
"""The sort key of a match: the lowest is tried first."""

_NAMED_CALL, _EXACT, _REGEX, _PREFIX = range(4)
_PATHS = {
    "Exact": (PathType.EXACT, _EXACT),
    # The specification leaves their place open. After the prefixes, `/` would hide them all.
    "RegularExpression": (PathType.REGEX, _REGEX),
    "PathPrefix": (PathType.PREFIX, _PREFIX),
}


def http(match: Object) -> tuple[Precedence, Match]:
    """Read a match of an HTTPRoute. Raises ValueError."""
    path = match.get("path") or {}
    value, kind = path.get("value") or "/", path.get("type") or "PathPrefix"
    if kind not in _PATHS:
        raise ValueError(f"the path type {kind} is not supported")
    path_type, rank = _PATHS[kind]
    found = Match(
        value,
        path_type,
        match.get("method") or "",
        _values(match.get("headers") or (), str.lower),
        _values(match.get("queryParams") or (), str),
    )
    length = len(value.rstrip("/") or "/")
    return (rank, -length, -bool(found.method), -len(found.headers), -len(found.query)), found


def grpc(match: Object) -> tuple[Precedence, Match]:
    """Read a match of a GRPCRoute, as one for the path `/SERVICE/METHOD`. Raises ValueError."""
    call = match.get("method") or {}
    service, method = call.get("service") or "", call.get("method") or ""
    if _is_regex(call):
        path, path_type = f"/{_segment(service)}/{_segment(method)}", PathType.REGEX
    elif service and method:
        path, path_type = f"/{service}/{method}", PathType.EXACT
    elif method:
        path, path_type = f"/[^/]+/{re.escape(method)}", PathType.REGEX
    else:
        path, path_type = f"/{service}", PathType.PREFIX
    headers = _values(match.get("headers") or (), str.lower)
    rank = _NAMED_CALL if service or method else _PREFIX
    precedence = (rank, -len(service), -len(method), -len(headers), 0)
    return precedence, Match(path, path_type, headers=headers)


def _segment(expression: str) -> str:
    """Return the part of the path's expression for one name, where anchors could never match."""
    return f"(?:{expression.removeprefix('^').removesuffix('$') or '[^/]+'})"


def _is_regex(match: Object) -> bool:
    kind = match.get("type") or "Exact"
    if kind not in ("Exact", "RegularExpression"):
        raise ValueError(f"the match type {kind} is not supported")
    return kind != "Exact"


def _values(matches: Iterable[Object], normalize: Callable[[str], str]) -> tuple[ValueMatch, ...]:
    """Read matches of headers or query parameters. Only the first for each name counts."""
    found: dict[str, ValueMatch] = {}
    for one in matches:
        name = normalize(one["name"])
        if name not in found:
            found[name] = ValueMatch(name, one["value"], _is_regex(one))
    return tuple(found.values())
