"""The annotations of ingress-nginx."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.proxy.http_core import tls_contexts
from podling.proxy.http_core.table import Protocol
from podling.proxy.ingress import merging, reading
from tests.proxy.certificates import self_signed
from tests.proxy.ingress.objects import ingress
from tests.proxy.ingress.world import HTTPS

NAMES = """
    rewrite-target use-regex app-root permanent-redirect permanent-redirect-code temporal-redirect
    ssl-redirect force-ssl-redirect canary canary-weight canary-weight-total canary-by-header
    canary-by-header-value canary-by-header-pattern canary-by-cookie proxy-body-size
    proxy-connect-timeout proxy-read-timeout proxy-send-timeout enable-cors cors-allow-origin
    cors-allow-methods cors-allow-headers cors-expose-headers cors-max-age allowlist-source-range
    denylist-source-range auth-type auth-secret auth-realm backend-protocol affinity
    session-cookie-name session-cookie-path session-cookie-samesite upstream-vhost
    x-forwarded-prefix
"""
ALL = NAMES.split()
ENABLING = {"enable-cors": "true", "affinity": "cookie", "auth-type": "basic", "auth-secret": "a"}


def read(*rules, **nginx):
    named = {name.replace("_", "-"): value for name, value in nginx.items()}
    return reading.read(ingress("web", *(rules or ["shop/ web"]), nginx=named))


async def test_rewrites_and_redirects(world):
    await world.backends("web")
    rewrite = {"rewrite-target": "/$2", "upstream-vhost": "inner", "x-forwarded-prefix": "/api"}
    redirects = {
        "moved/a?b": ({"permanent-redirect": "https://new.test/x"}, 301, "https://new.test/x"),
        "kept/a?b": (
            {"temporal-redirect": "https://new.test$request_uri"},
            302,
            "https://new.test/a?b",
        ),
        "secure/a?b": ({"force-ssl-redirect": "true"}, 308, f"https://secure:{HTTPS}/a?b"),
        "root/": ({"app-root": "/app"}, 302, "http://root/app"),
    }
    for url, (nginx, _, _) in redirects.items():
        host = url.partition("/")[0]
        await world.create(ingress(host, f"{host}/ web", nginx=nginx))
    await world.create(
        ingress("api", "shop/api(/|$)(.*) web ImplementationSpecific", nginx=rewrite)
    )
    await world.expect("shop/api", "web")
    seen = await (await world.fetch("shop/API/a/b?c")).json()
    assert (seen["target"], seen["headers"]["host"]) == ("/a/b?c", "inner")
    assert seen["headers"]["x-forwarded-prefix"] == "/api"
    assert [await world.outcome(url) for url in ("shop/apix", "root/app")] == [404, "web"]
    for url, (_, status, location) in redirects.items():
        response = await world.fetch(url)
        assert (response.status, response.headers["Location"]) == (status, location)


async def test_a_canary_takes_requests_by_header_cookie_and_weight(world):
    await world.backends("old", "new")
    nginx = {
        "canary": "true",
        "canary-weight": "20",
        "canary-by-header": "beta",
        "canary-by-cookie": "beta",
    }
    await world.create(
        ingress("a-canary", "shop/ new", "alone/ new", nginx=nginx), ingress("main", "shop/ old")
    )
    assert "alone/" in await world.event("a-canary", "NoMainIngress")
    await world.expect("shop/", "old")

    async def shares(count, **headers):
        return Counter([await world.outcome("shop/", headers=headers) for _ in range(count)])

    assert 8 < (await shares(100))["new"] < 35
    assert await shares(10, cookie="beta=always") == await shares(10, beta="always") == {"new": 10}
    assert await shares(10, cookie="beta=always", beta="never") == {"old": 10}


async def test_limits_cors_affinity_and_tls_to_the_backend(world):
    await world.backends("web", tls=tls_contexts.serving(self_signed("web"), None))
    nginx = {
        "proxy-body-size": "1k",
        "enable-cors": "true",
        "affinity": "cookie",
        "backend-protocol": "HTTPS",
    }
    await world.create(
        ingress("closed", "closed/ web", nginx={"whitelist-source-range": "10.0.0.0/8, 192.0.2.1"}),
        ingress("web", "shop/ web", nginx=nginx | {"session-cookie-max-age": "60"}),
    )
    await world.expect("shop/", "web")
    response = await world.fetch("shop/", "POST", {"Origin": "https://a"}, data=bytes(1024))
    assert response.headers["Access-Control-Allow-Origin"] == "*"
    assert "Access-Control-Allow-Credentials" not in response.headers
    assert response.cookies["INGRESSCOOKIE"]["max-age"] == "60"
    assert await world.outcome("shop/", method="POST", data=bytes(1025)) == 413
    assert await world.outcome("closed/") == 403


async def test_what_is_unknown_or_invalid_is_named_and_harms_nothing_else(world):
    await world.backends("web")
    nginx = {"server-snippet": "x", "proxy-body-size": "big", "use-regex": "true"}
    await world.create(
        ingress("web", "shop/a( web ImplementationSpecific", "shop/b web", nginx=nginx)
    )
    assert "server-snippet" in await world.event("web", "UnsupportedAnnotation")
    assert "proxy-body-size" in await world.event("web", "InvalidAnnotation")
    assert "/a(" in await world.event("web", "InvalidPath")
    await world.expect("shop/b", "web")


def test_timeouts_and_the_backends_protocol_reach_the_rule():
    rule = (
        read(proxy_connect_timeout="2", proxy_read_timeout="7s", backend_protocol="GRPC")
        .paths[0]
        .rule
    )
    assert (rule.timeouts.connect, rule.timeouts.idle) == (2, 7)
    assert rule.backends[0].protocol is Protocol.HTTP2


@pytest.mark.parametrize(
    "nginx",
    [
        {"auth_url": "http://login"},
        {"auth_tls_secret": "ca"},
        {"auth_type": "digest", "auth_secret": "users"},
        {"auth_type": "basic"},
        {"auth_secret": "users"},
        {"auth_type": "basic", "auth_secret": "other/users"},
        {"allowlist_source_range": "10.0.0.0/8,oops"},
        {"denylist_source_range": "oops"},
    ],
)
def test_a_guard_that_cannot_be_enforced_closes_the_ingress(nginx):
    found = read(**nginx)
    assert found.paths[0].rule.status == 503
    assert "NotServed" in [problem.reason for problem in found.problems]


@pytest.mark.parametrize("name", ALL)
def test_annotation_text_never_becomes_a_header_of_its_own(name):
    for start in ("/a", "http://a/"):
        found = reading.read(
            ingress("web", "shop/ web", nginx=ENABLING | {name: f"{start}\r\nSet-Cookie: a"})
        )
        assert "Set-Cookie" not in repr((found.paths, found.options.authentication))
        assert "UnsupportedAnnotation" not in [problem.reason for problem in found.problems]


PIECES = [
    "true",
    "1",
    "²",
    "9" * 5000,
    "http://",
    "[",
    ":",
    "(",
    "$1",
    "$",
    "/",
    ",",
    " ",
    "\n",
    "é",
    "k",
]
TEXTS = st.lists(st.sampled_from(PIECES), max_size=4).map("".join)


@given(st.dictionaries(st.sampled_from(ALL), TEXTS, min_size=10), TEXTS)
def test_no_annotation_or_path_breaks_the_table(nginx, path):
    odd = ingress("odd", "odd/ web", nginx=nginx)
    odd["spec"]["rules"][0]["http"]["paths"][0]["path"] += path
    merged = merging.merge([reading.read(odd), read()], lambda _: None)
    assert [rule.name for rule in merged.hosts["shop"]] == ["ingress/default/web:shop/"]


async def test_a_guarded_path_that_cannot_be_parsed_is_closed_and_not_left_to_another(world):
    await world.backends("web")
    nginx = {"use-regex": "true", "allowlist-source-range": "10.0.0.0/8"}
    guarded = ingress("ops", "shop/ops(?!/public) web ImplementationSpecific", nginx=nginx)
    await world.create(guarded, ingress("web", "shop/ web"))
    await world.expect("shop/", "web")
    assert await world.outcome("shop/ops/x") == 503


def test_tls_entries_without_hosts_are_not_multiplied_by_the_hosts():
    rules = [f"host-{number}/ web" for number in range(20)]
    assert len(reading.read(ingress("web", *rules, tls=[{"secretName": "a"}] * 20)).tls) == 20
