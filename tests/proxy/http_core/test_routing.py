"""Choosing a rule, normalizing paths, and the rewrites that follow."""

import itertools
import posixpath
from urllib.parse import unquote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.proxy.http_core import rewriting
from podling.proxy.http_core.messages import Peer, Request
from podling.proxy.http_core.routing import Refused, Router
from podling.proxy.http_core.table import (
    HeaderEdits,
    Listener,
    Match,
    PathChange,
    PathType,
    Redirect,
    Rewrite,
    Rule,
    Site,
    ValueMatch,
)

PEER = Peer("127.0.0.1", 80)
EXACT, PREFIX, REGEX = PathType


def request(target="/", host="a", method="GET", **headers):
    fields = [(name.encode(), value.encode()) for name, value in headers.items()]
    return Request(method.encode(), target.encode(), host.encode(), fields)


def route(site, asked, peer=PEER):
    try:
        return Router(site).route(asked, peer).name
    except Refused as refusal:
        return refusal.status


def one_host(**matches):
    return Site(
        listeners=(Listener({"": [Rule(name=name, match=one) for name, one in matches.items()]}),)
    )


GUARDED = one_host(admin=Match("/admin"), open=Match("/"))


@pytest.mark.parametrize(
    ("target", "result", "forwarded"),
    [
        ("/a/../admin?b=/../", "admin", "/admin?b=/../"),
        ("/a/%2e%2E/%61dmin/.", "admin", "/admin/"),
        ("/group%2Fproject//x;y", "open", "/group%2Fproject//x;y"),
        ("/.well-known/a..b", "open", "/.well-known/a..b"),
        *(
            (target, 400, None)
            for target in ("/..", "/a/..%2Fadmin", "/a/..;/admin", r"/a\..\admin")
        ),
        *(
            (target, 400, None)
            for target in ("//admin", "/admin%2Fx", "/admin;x", "/%", "/%00", "/#", "a")
        ),
    ],
)
def test_a_path_is_normalized_or_refused(target, result, forwarded):
    asked = request(target)
    assert route(GUARDED, asked) == result
    assert forwarded is None or asked.target.decode() == forwarded


@given(
    st.lists(
        st.sampled_from(
            ["/", "/", ".", "..", "%2e", "%2F", "%5c", "\\", "admin", "%61dmin", "a", "%"]
        )
    )
)
def test_no_spelling_of_a_guarded_path_gets_the_open_rule(pieces):
    asked = request("/" + "".join(pieces))
    if route(GUARDED, asked) == "open":
        decoded = unquote(asked.target.decode()).replace("\\", "/")
        assert posixpath.normpath("/" + decoded.lstrip("/")).split("/")[1] != "admin"


SEGMENTS = st.lists(st.sampled_from(["a", "b", "ab"]), max_size=3)


@given(st.lists(st.tuples(SEGMENTS, st.booleans()), max_size=6), SEGMENTS)
def test_the_index_finds_the_first_rule_that_matches(rules, asked):
    matches = {
        f"r{number}": Match("/" + "/".join(path), EXACT if exact else PREFIX)
        for number, (path, exact) in enumerate(rules)
    }
    fitting = (
        f"r{number}"
        for number, (path, exact) in enumerate(rules)
        if path == (asked if exact else asked[: len(path)])
    )
    assert route(one_host(**matches), request("/" + "/".join(asked))) == next(fitting, 404)


@pytest.mark.parametrize(
    ("asked", "result"),
    [
        (request(method="PUT"), "method"),
        (request(version="v12"), "header"),
        (request(version="v12x"), 404),
        (request("/?a=1&na%6De=b+c"), "query"),
        (request(cookie="a=b; user=ann"), "cookie"),
        (request("/v1/x"), "path"),
    ],
)
def test_methods_headers_queries_cookies_and_expressions_select_rules(asked, result):
    site = one_host(
        method=Match(method="PUT"),
        header=Match(headers=(ValueMatch("Version", r"v\d+", regex=True),)),
        query=Match(query=(ValueMatch("name", "b c"),)),
        cookie=Match(cookies=(ValueMatch("user", "ann"),)),
        path=Match(r"/v\d/.*", REGEX),
    )
    assert route(site, asked) == result


def test_a_request_belongs_to_the_most_specific_listener_and_connection():
    listeners = tuple(Listener({"": [Rule(name=host)]}, host) for host in ("*.test", "a.test"))
    site = Site(listeners=listeners)
    hosts = "A.test.:8080", "x.y.test", "test", "a b"
    assert [route(site, request(host=host)) for host in hosts] == ["a.test", "*.test", 404, 400]
    assert route(site, request(host="a.test"), Peer("::1", 443, True, "b.test")) == 421


@pytest.mark.parametrize(
    ("match", "change", "target", "result"),
    [
        (Match("/a"), PathChange(PREFIX, "/b/"), "/a/c?d", "/b/c?d"),
        (Match("/a/"), PathChange(PREFIX, "/"), "/a", "/"),
        (Match("/@a"), PathChange(PREFIX, "/b"), "/%40a/c%2Bd", "/b/c%2Bd"),
        (
            Match("/a/(.*)", REGEX),
            PathChange(REGEX, "/$1"),
            "/a/%22%20%3F%2F%25",
            "/%22%20%3F%2F%25",
        ),
        (Match("/"), PathChange(PREFIX, "/b"), "/c", "/b/c"),
        (Match("/a"), PathChange(EXACT, "/b?c"), "/a/x?d", "/b?c&d"),
        (Match("/a(/|$)(.*)", REGEX), PathChange(REGEX, "/$2$9"), "/a/b/c", "/b/c"),
        (Match("/a(.*)", REGEX), PathChange(REGEX, "/static/$1"), "/a../key", None),
    ],
)
def test_a_path_is_rewritten_but_cannot_climb(match, change, target, result):
    rule = Rule(name="", match=match, rewrite=Rewrite(path=change))
    if result is None:
        with pytest.raises(Refused):
            rewriting.forwarded(request(target), PEER, rule, Site(listeners=()))
    else:
        assert (
            rewriting.forwarded(request(target), PEER, rule, Site(listeners=())).target.decode()
            == result
        )


@pytest.mark.parametrize(
    ("redirect", "port", "url"),
    [
        (Redirect(host="b"), 0, "http://b:81/p?q"),
        (Redirect(host="b"), 80, "http://b/p?q"),
        (Redirect(scheme="https"), 8080, "https://a/p?q"),
        (Redirect(scheme="https", port=8443), 0, "https://a:8443/p?q"),
    ],
)
def test_a_redirect_keeps_what_it_does_not_replace(redirect, port, url):
    assert (
        rewriting.location(redirect, Match(), request("/p?q", "a:81"), PEER, port).decode() == url
    )


def test_a_redirect_keeps_the_shifted_port_of_a_user_without_root():
    asked, peer = request("/", "a:10080"), Peer("127.0.0.1", 10080)
    assert rewriting.location(Redirect(host="b"), Match(), asked, peer, 80) == b"http://b:10080/"


@pytest.mark.parametrize(
    "make",
    [
        lambda: HeaderEdits(set=(("a", "b\r\nc: d"),)),
        lambda: HeaderEdits(add=(("a: b", "c"),)),
        lambda: HeaderEdits(set=(("Content-Length", "0"),)),
        lambda: Redirect(url="/\nc: d"),
        lambda: Rewrite("a b"),
        lambda: Match("(?<=a)", REGEX),
        lambda: ValueMatch("a", "(((a{99}){99}){99})", regex=True),
    ],
)
def test_a_table_cannot_hold_text_that_would_break_a_message(make):
    with pytest.raises(ValueError, match=r"\w"):
        make()


@pytest.mark.parametrize(
    ("guarded", "target"),
    [
        (Match("/@admin"), b"/%40admin/x"),
        (Match("/users:purge", EXACT), b"/users%3apurge"),
        (Match("/x%c3%A9"), b"/x%C3%a9"),
        (Match("/café"), b"/caf%C3%A9"),
        (Match("/café"), "/café".encode()),
        (Match("/café/(a|b:c)", REGEX), b"/caf%c3%a9/b%3Ac"),
        (Match("/admin.*", REGEX), b"/admin/\xff%0a"),
    ],
)
def test_every_spelling_of_a_character_meets_the_same_rule(guarded, target):
    assert (
        route(one_host(guarded=guarded, open=Match()), Request(b"GET", target, b"a", []))
        == "guarded"
    )


def test_a_claim_is_dropped_however_it_mixes_dashes_and_underscores():
    asked = request(**{"x-forwarded_for": "10.0.0.1"})
    assert (
        b"10.0.0.1"
        not in dict(rewriting.forwarded(asked, PEER, Rule(name=""), GUARDED).headers).values()
    )


def test_a_long_value_is_not_refused_for_what_a_large_expression_might_cost():
    large = "|".join(f"{number}-{number}-.*" for number in range(1000))
    site = one_host(header=Match(headers=(ValueMatch("x", large, True),)))
    assert route(site, request(x="7-7-" + "a" * 30_000)) == "header"


def test_many_expressions_count_with_their_real_time_for_each_request():
    site = one_host(**{f"r{n}": Match(f"/app{n}/[a-z]{{1,100}}.*", REGEX) for n in range(200)})
    long = "/app199/" + "a" * 8000
    assert Router(site, lambda: 0.0).route(request(long), PEER).name == "r199"
    slow = Router(site, itertools.count(0, 0.01).__next__)
    with pytest.raises(Refused, match="too long"):
        slow.route(request(long), PEER)
    assert slow.route(request("/app199/a"), PEER).name == "r199"
