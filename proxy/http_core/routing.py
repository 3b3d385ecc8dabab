"""Finds the rule of a site that a request meets. Pure.

Indexes are built when a host is first asked for, so a new table costs little however large it is.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from urllib.parse import unquote_to_bytes

from podling.proxy.http_core import paths
from podling.proxy.http_core.messages import Peer, Request
from podling.proxy.http_core.table import Listener, Match, PathType, Rule, Site, ValueMatch

HOSTS_CACHED = 4096
MATCH_SECONDS = 0.2
"""The CPU time that the conditions of all rules may take for one request."""
_UNTIMED_SECONDS = 0.005
_CALL_SECONDS, _STEP_SECONDS, _SPLIT_SECONDS = 5e-6, 4.5e-9, 3e-7
"""The most that a match takes in itself, that an instruction of RE2 takes for one byte, and that
splitting a query takes for one byte.
"""
_AUTHORITY = re.compile(rb"([A-Za-z0-9._~-]{0,255}|\[[0-9A-Fa-f:.]{2,45}\])(?::([0-9]{0,5}))?")
_QUERY = re.compile(rb"[\x00-\x20\x7f#]")
_ONLY_FOR_INSIDERS = (
    "names below localhost answer only the cluster's own machines and pods; "
    "give the service a public name, as with `podling deploy --domain`"
)


class Refused(Exception):
    """The request has no rule. The message says why."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(reason)
        self.status = status


def split_authority(authority: bytes) -> tuple[str, int]:
    """Return the lowercase host and the port, which is 0 if absent. Raises Refused."""
    found = _AUTHORITY.fullmatch(authority)
    if found is None:
        raise Refused(400, "the host is malformed")
    return found[1].decode().lower().removesuffix("."), int(found[2] or 0)


def by_host[T](values: Mapping[str, T], host: str, one_label: bool) -> Iterator[T]:
    """Yield the values whose pattern matches `host`, the most specific first."""
    labels = host.split(".")
    starts = range(1, min(2, len(labels)) if one_label else len(labels))
    patterns = (host, *(".".join(("*", *labels[start:])) for start in starts), "")
    return (values[pattern] for pattern in dict.fromkeys(patterns) if pattern in values)


class _Budget:
    """Limits the time for which one request is matched.

    Most matches take far less than their worst case, so only real time refuses a request. The
    worst case decides whether to read the clock, which ordinary requests never do.
    """

    def __init__(self, cpu_clock: Callable[[], float]) -> None:
        self._cpu_clock = cpu_clock
        self._began = 0.0
        self.estimate = 0.0
        """The sum of the worst cases so far, which is set to 0 for each request."""

    def allow(self, seconds: float) -> None:
        """Announce work that may take this long. Raises Refused if the time is used up."""
        before = self.estimate
        self.estimate += seconds
        if self.estimate > _UNTIMED_SECONDS:
            now = self._cpu_clock()
            if before <= _UNTIMED_SECONDS:
                self._began = now
            if now - self._began > MATCH_SECONDS:
                raise Refused(400, "the request is too long for the expressions of this host")

    def matches(self, match: Match | ValueMatch, value: bytes) -> bool:
        self.allow(_CALL_SECONDS + _STEP_SECONDS * match.steps * len(value))
        return match.compiled.fullmatch(value) is not None


class Router:
    """Routes the requests of one site."""

    def __init__(self, site: Site, cpu_clock: Callable[[], float] = lambda: 0.0) -> None:
        """Without a `cpu_clock`, the time for matching is not limited."""
        self.site = site
        self._budget = _Budget(cpu_clock)
        self._listeners = {listener.hostname: listener for listener in reversed(site.listeners)}
        self._hosts: dict[tuple[bytes, str], tuple[_Paths, ...]] = {}
        self._indexes: dict[int, _Paths] = {}

    def route(self, request: Request, peer: Peer) -> Rule:
        """Return the request's rule, and normalize its target in place. Raises Refused."""
        # An outsider gets only the rules for all hosts, and so cannot tell which names exist.
        authority = b"" if peer.is_outsider else request.authority
        indexes = self._hosts.get((authority, peer.server_name))
        if indexes is None:
            indexes = self._look_up(authority, peer.server_name)
        self._budget.estimate = 0.0
        path, mark, query = request.target.partition(b"?")
        if self.site.transparent:
            rule = _find(indexes, path if path[:1] == b"/" else b"/", request)
        elif query and _QUERY.search(query):
            raise Refused(400, "the query is malformed")
        elif paths.is_plain(path):
            rule = _find(indexes, path, request)
        else:
            try:
                path = paths.normalize(path)
                request.target = path + mark + query
                path = paths.canonical(path)
                other_reading = paths.lenient(path)
            except ValueError as error:
                raise Refused(400, str(error)) from None
            rule = _find(indexes, path, request)
            # Otherwise /admin%2Fusers would reach an endpoint without the checks of /admin.
            if _find(indexes, other_reading, request) not in (rule, None):
                raise Refused(400, "the path can be read in two ways, which have different routes")
        if rule is None and peer.is_outsider:
            raise Refused(403, _ONLY_FOR_INSIDERS)
        if rule is None:
            raise Refused(404, "no route matches this host and path")
        return rule

    def _look_up(self, authority: bytes, server_name: str) -> tuple[_Paths, ...]:
        host, _ = split_authority(authority)
        listener = self._listener(host)
        if listener is None:
            return ()
        if server_name and listener is not self._listener(server_name):
            raise Refused(421, "this host needs a connection of its own")
        if len(self._hosts) >= HOSTS_CACHED:
            self._hosts.clear()
        lists = by_host(listener.hosts, host, self.site.one_label_wildcards)
        found = self._hosts[authority, server_name] = tuple(map(self._index, lists))
        return found

    def _listener(self, host: str) -> Listener | None:
        return next(by_host(self._listeners, host, self.site.one_label_wildcards), None)

    def _index(self, rules: Sequence[Rule]) -> _Paths:
        if id(rules) not in self._indexes:
            self._indexes[id(rules)] = _Paths(rules, self._budget)
        return self._indexes[id(rules)]


def _find(indexes: Sequence[_Paths], path: bytes, request: Request) -> Rule | None:
    for index in indexes:
        if (rule := index.find(path, request)) is not None:
            return rule
    return None


class _Paths:
    """The rules of one host, with their positions indexed by path."""

    def __init__(self, rules: Sequence[Rule], budget: _Budget) -> None:
        self._budget = budget
        self._rules = rules
        self._exact: dict[bytes, list[int]] = {}
        self._prefixes: dict[bytes, list[int]] = {}
        self._expressions: list[int] = []
        for position, rule in enumerate(rules):
            match, path = rule.match, paths.canonical(rule.match.path.encode())
            if match.path_type is PathType.PREFIX:
                self._prefixes.setdefault(path.rstrip(b"/"), []).append(position)
            elif match.path_type is PathType.EXACT:
                self._exact.setdefault(path, []).append(position)
            else:
                self._expressions.append(position)
        self._longest = max(map(len, self._prefixes), default=-1)

    def find(self, path: bytes, request: Request) -> Rule | None:
        positions: list[int] = [
            *self._expressions,
            *self._exact.get(path, ()),
            *self._prefixes.get(path, ()),
        ]
        end = 0
        while 0 <= end <= self._longest:
            positions += self._prefixes.get(path[:end], ())
            end = path.find(b"/", end + 1)
        positions.sort()
        for position in positions:
            rule = self._rules[position]
            if _meets(rule.match, path, request, self._budget):
                return rule
        return None


def _meets(match: Match, path: bytes, request: Request, budget: _Budget) -> bool:
    """Check everything but an exact path or a prefix, which the index has compared."""
    if match.compiled is not None and not budget.matches(match, path):
        return False
    if match.method and match.method.encode() != request.method:
        return False
    if not (match.headers or match.query or match.cookies):
        return True
    return (
        all(_is(one, _header(request, one.name.lower().encode()), budget) for one in match.headers)
        and all(
            _is(one, _parameter(request, one.name.encode(), budget), budget) for one in match.query
        )
        and all(_is(one, request.cookie(one.name.encode()), budget) for one in match.cookies)
    )


def _is(match: ValueMatch, value: bytes | None, budget: _Budget) -> bool:
    if value is None or not match.regex:
        return value == match.value.encode()
    return budget.matches(match, value)


def _header(request: Request, name: bytes) -> bytes | None:
    return request.authority if name == b"host" else request.header(name)


def _parameter(request: Request, name: bytes, budget: _Budget) -> bytes | None:
    budget.allow(_SPLIT_SECONDS * len(request.target))
    query = request.target.partition(b"?")[2].replace(b"+", b" ")
    pairs = (pair.partition(b"=") for pair in query.split(b"&"))
    values = (value for each, _, value in pairs if unquote_to_bytes(each) == name)
    return next(map(unquote_to_bytes, values), None)
