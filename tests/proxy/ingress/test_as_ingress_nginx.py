"""Corners in which the annotations must mean what they mean in ingress-nginx."""

import pytest

from podling.proxy.http_core import tls_contexts
from podling.proxy.ingress import merging, reading
from tests.proxy.certificates import secret, self_signed
from tests.proxy.ingress.objects import backend, ingress

ANN = {"Authorization": "Basic YW5uOnNlY3JldA=="}
ANNS_ENTRY = b"ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="
BASIC = {"auth-type": "basic", "auth-secret": "users"}
CANARY = {"canary": "true", "canary-weight": "100"}
NGINX = "nginx.ingress.kubernetes.io/"


async def seen(world, url, **options):
    return await (await world.fetch(url, **options)).json()


async def test_a_rewrite_target_that_equals_the_path_rewrites_nothing(world):
    await world.backends("web")
    nginx = {"rewrite-target": "/", "x-forwarded-prefix": "/old"}
    away = {"rewrite-target": "https://new.test/$1?"}
    await world.create(
        ingress("app", "app/app web", nginx={"rewrite-target": "/app"}),
        ingress("away", "away/a/(.*) web ImplementationSpecific", nginx=away),
        ingress("rest", "rest/a web", nginx=nginx, defaultBackend=backend("web")),
        ingress("web", "shop/ web", "shop/old web", nginx=nginx),
    )
    await world.expect("shop/", "web")
    for url in ("shop/static/app.js", "app/app/x?y", "rest/other"):
        request = await seen(world, url)
        assert request["target"] == url[url.index("/") :]
        assert "x-forwarded-prefix" not in request["headers"]
    assert (await seen(world, "shop/old/x"))["target"] == "/"
    assert (await world.fetch("away/a/b?c")).headers["Location"] == "https://new.test/b"


async def test_ssl_redirect_needs_a_certificate_and_spares_acme_challenges(world):
    await world.backends("web")
    challenge = "/.well-known/acme-challenge/token"
    forced = {"force-ssl-redirect": "true"}
    await world.create(
        secret("tls", self_signed("*.shop")),
        secret("users", {"auth": ANNS_ENTRY}),
        ingress("forced", "forced/ web", f"forced{challenge} web Exact", nginx=forced),
        ingress("locked", "locked/ web", f"locked{challenge} web Exact", nginx=BASIC),
        ingress(
            "web",
            "a.shop/ web",
            "plain/ web",
            nginx={"ssl-redirect": "true"},
            tls=[{"hosts": ["*.shop"], "secretName": "tls"}],
        ),
    )
    expected = {"a.shop/": 308, "plain/": "web", "forced/": 308, "locked/": 401}
    expected |= {f"forced{challenge}": "web", f"locked{challenge}": "web"}
    expected[f"locked{challenge}-of-the-application"] = 401
    for url, outcome in expected.items():
        await world.expect(url, outcome)


async def test_a_canary_inherits_the_annotations_of_its_main_ingress(world):
    await world.backends("old", "new", tls=tls_contexts.serving(self_signed("web"), None))
    nginx = {"use-regex": "true", "rewrite-target": "/$2", "backend-protocol": "HTTPS"}
    paths = "shop/api(/|$)(.*) {0} ImplementationSpecific", "shop/ {0}"
    await world.create(
        ingress("main", *(path.format("old") for path in paths), "idle/ old", nginx=nginx),
        ingress("canary", *(path.format("new") for path in paths), "idle/ absent", nginx=CANARY),
        ingress("rest", defaultBackend=backend("old"), nginx={"backend-protocol": "HTTPS"}),
        ingress("rest-canary", defaultBackend=backend("new"), nginx=CANARY),
    )
    for url in ("shop/api/a", "shop/", "other/"):
        await world.expect(url, "new")
    assert (await seen(world, "shop/api/a"))["target"] == "/a"
    assert await world.outcome("idle/") == "old"


@pytest.mark.parametrize(
    ("name", "value", "closed"),
    [
        (NGINX + "configuration-snippet", "allow 10.0.0.0/8;\ndeny all;", True),
        (NGINX + "configuration-snippet", 'if ($http_x != "#") { return 403; }', True),
        (NGINX + "configuration-snippet", "if ($cookie_a = '') { return 302 /login; }", True),
        (NGINX + "configuration-snippet", "auth_request /check;", True),
        (NGINX + "configuration-snippet", "access_by_lua_block { check() }", True),
        (NGINX + "configuration-snippet", "proxy_set_header X-Tenant $remote_user;", True),
        (NGINX + "server-snippet", "location /admin {internal;}", True),
        (NGINX + "configuration-snippet", "add_header X-Frame-Options deny; # deny all;", False),
        (NGINX + "configuration-snippet", 'more_set_headers "A: b; deny all";', False),
        (NGINX + "configuration-snippet", "auth_basic off; return 301 /new;", False),
        (NGINX + "allowlist-source-range", "", True),
        (NGINX + "whitelist-source-range", " , ", True),
        (NGINX + "denylist-source-range", "", True),
        (NGINX + "enable-modsecurity", "true", True),
        (NGINX + "enable-modsecurity", "false", False),
        (NGINX + "proxy-ssl-verify", "on", True),
        ("traefik.ingress.kubernetes.io/router.middlewares", "default-auth@kubernetescrd", True),
        ("traefik.ingress.kubernetes.io/router.entrypoints", "web", False),
        ("ingress.kubernetes.io/whitelist-source-range", "10.0.0.0/8", True),
        ("haproxy.org/allow-list", "10.0.0.0/8", True),
        ("nginx.org/basic-auth-secret", "users", True),
        ("konghq.com/plugins", "key-auth", True),
        ("alb.ingress.kubernetes.io/auth-type", "none", False),
        ("external-dns.alpha.kubernetes.io/policy", "sync", False),
    ],
)
def test_a_restriction_that_is_not_enforced_closes_the_ingress(name, value, closed):
    found = reading.read(ingress("web", "shop/ web", annotations={name: value}))
    assert found.paths[0].rule.status == (503 if closed else 0)
    assert (
        any(one.reason == "NotServed" and name in one.message for one in found.problems) == closed
    )


def test_an_empty_allowlist_leaves_the_whitelist_in_force():
    nginx = {"allowlist-source-range": "", "whitelist-source-range": "10.0.0.0/8"}
    rule = reading.read(ingress("web", "shop/ web", nginx=nginx)).paths[0].rule
    assert (list(map(str, rule.allowed_sources)), rule.status) == (["10.0.0.0/8"], 0)


def test_a_restriction_of_a_whole_host_closes_its_other_ingresses_but_not_a_strangers_host():
    nginx = {"server-snippet": "deny all;"}
    ingresses = [
        ingress("a", "shop/api web", "blog/ web"),
        ingress("b", "shop/ web", nginx=nginx),
        ingress("c", "blog/x web", nginx=nginx, namespace="other"),
    ]
    hosts = merging.merge(map(reading.read, ingresses), lambda _: None).hosts
    assert [rule.status for rule in (*hosts["shop"], *hosts["blog"])] == [503, 503, 0]


async def test_the_pod_gets_a_request_id_but_no_password_and_no_proxy_header(world):
    await world.backends("web")
    users = b"\xef\xbb\xbf" + ANNS_ENTRY + b"\r\nbob:$y$unknown\r\n"
    await world.create(secret("users", {"auth": users}), ingress("web", "shop/ web", nginx=BASIC))
    await world.expect("shop/", "web", headers=ANN)
    assert "entry 2" in await world.event("web", "InvalidSecret")
    claims = {"Proxy": "http://a", "X-Forwarded-Scheme": "https"}
    first, second = [(await seen(world, "shop/", headers=ANN | claims))["headers"] for _ in "12"]
    assert not {"authorization", "proxy", "x-forwarded-scheme"} & first.keys()
    assert len(first["x-request-id"]) == 32
    assert first["x-request-id"] != second["x-request-id"]
    kept = await seen(world, "shop/", headers=ANN | {"X-Request-ID": "mine"})
    assert kept["headers"]["x-request-id"] == "mine"


async def test_an_origin_matches_as_browsers_write_it_or_is_reported(world):
    await world.backends("web")
    origins = "https://A.example/, https://*.b.example:443, c.example"
    nginx = {"enable-cors": "true", "cors-allow-origin": origins}
    await world.create(ingress("web", "shop/ web", nginx=nginx))
    assert "c.example" in await world.event("web", "InvalidAnnotation")
    await world.expect("shop/", "web")
    for host, allowed in {"a": True, "x.b": True, "y.x.b": False, "c": False}.items():
        response = await world.fetch("shop/", headers={"Origin": f"https://{host}.example"})
        assert ("Access-Control-Allow-Origin" in response.headers) == allowed, host


async def test_a_class_that_does_not_exist_is_reported_with_the_remedy(world):
    await world.create(ingress("web", "shop/ web", ingressClassName="nginx"))
    message = await world.event("web", "IngressClassNotFound")
    assert "create an IngressClass nginx with the controller podling.io/ingress" in message


async def test_a_pod_that_expects_tls_to_be_passed_through_is_called_with_tls(world):
    await world.backends("web", tls=tls_contexts.serving(self_signed("web"), None))
    await world.create(ingress("web", "shop/ web", nginx={"ssl-passthrough": "true"}))
    assert "certificate of spec.tls" in await world.event("web", "UnsupportedAnnotation")
    await world.expect("shop/", "web")


async def test_request_buffering_can_be_turned_off(world):
    await world.backends("web")
    await world.create(ingress("web", "shop/ web", nginx={"proxy-request-buffering": "off"}))
    await world.expect("shop/", "web")
    request = await seen(world, "shop/", method="POST", data=b"a", chunked=True)
    assert request["headers"]["transfer-encoding"] == "chunked"
