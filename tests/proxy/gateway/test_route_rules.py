import pytest

from podling.proxy.http_core.table import (
    Backend,
    Cors,
    HeaderEdits,
    Match,
    Mirror,
    PathChange,
    PathType,
    Protocol,
    Redirect,
    Retry,
    Rewrite,
    ServicePort,
    Timeouts,
    ValueMatch,
)
from tests.proxy.gateway.objects import gateway, grant, ref, route, rule, service
from tests.proxy.gateway.world import World

WEB = ServicePort("default/web", 80)


def filtered(kind: str, field: str, /, **settings):
    return {"type": kind, field: settings}


def test_matches_are_ordered_by_path_method_headers_query_and_then_age():
    header, query = [{"name": "a", "value": "1"}], [{"name": "q", "value": "1"}]
    in_order = [
        {"path": {"type": "Exact", "value": "/a"}},
        {"path": {"type": "RegularExpression", "value": "/a.*"}},
        {"path": {"value": "/long"}},
        {"path": {"value": "/a"}, "method": "GET"},
        {"path": {"value": "/a"}, "headers": header},
        {"path": {"value": "/a"}, "queryParams": query},
        {"path": {"value": "/a"}},
        {},
    ]
    routes = [route(rule(matches=[one]), key=f"r{i}") for i, one in enumerate(in_order)]
    world = World(gateway(), *reversed(routes), route(key="a-younger"))
    names = [one.name.removeprefix("httproute/default/") for one in world.rules()]
    assert names == [*(f"r{i}" for i in range(len(in_order))), "a-younger"]


def test_only_the_first_match_of_a_header_counts():
    headers = [{"name": "A", "value": "1"}, {"name": "a", "value": "2"}]
    (found,) = World(gateway(), route(rule(matches=[{"headers": headers}]))).rules()
    assert found.match.headers == (ValueMatch("a", "1"),)


def test_grpc_methods_become_paths_and_their_backends_use_http2():
    calls = [
        {},
        {"method": "Get"},
        {"service": "a.B"},
        {"service": "a.B", "method": "Get"},
        {"type": "RegularExpression", "service": "^long.*$"},
    ]
    given = route(rule(matches=[{"method": one} for one in calls]), kind="GRPCRoute")
    rules = World(gateway(), given).rules()
    assert [one.match for one in rules] == [
        Match("/(?:long.*)/(?:[^/]+)", PathType.REGEX),
        Match("/a.B/Get", PathType.EXACT),
        Match("/a.B"),
        Match("/[^/]+/Get", PathType.REGEX),
        Match("/"),
    ]
    assert rules[0].backends == (Backend(WEB, protocol=Protocol.HTTP2),)


def test_filters_timeouts_and_retries_are_carried_over():
    edits = {"set": [{"name": "a", "value": "1"}], "remove": ["b"]}
    prefix = {"type": "ReplacePrefixMatch", "replacePrefixMatch": ""}
    forwarding = rule(
        "/forward",
        filters=[
            filtered("RequestHeaderModifier", "requestHeaderModifier", **edits),
            filtered("URLRewrite", "urlRewrite", hostname="inner", path=prefix),
            filtered("CORS", "cors", allowOrigins=["*"], maxAge=9),
            filtered("RequestMirror", "requestMirror", backendRef=ref("web", port=80), percent=25),
        ],
        timeouts={"request": "1m30s", "backendRequest": "500ms"},
        retry={"codes": [500], "attempts": 3, "backoff": "1s"},
    )
    moved = filtered("RequestRedirect", "requestRedirect", scheme="https", statusCode=308)
    first, second = World(gateway(), route(forwarding, {"filters": [moved]})).rules()
    assert first.request_headers == HeaderEdits(set=(("a", "1"),), remove=("b",))
    assert first.rewrite == Rewrite("inner", PathChange(PathType.PREFIX, "/"))
    assert first.cors == Cors(("*",), max_age=9)
    assert first.mirrors == (Mirror(Backend(WEB), 0.25),)
    assert (first.timeouts, first.retry) == (Timeouts(90, 0.5), Retry(3, frozenset({500}), 1))
    assert second.redirect == Redirect(308, "https")


INJECTED = [{"name": "a", "value": "1\r\nEvil: 1"}]


@pytest.mark.parametrize(
    "fields",
    [
        {"filters": [filtered("ExternalAuth", "externalAuth")]},
        {"filters": [filtered("RequestHeaderModifier", "requestHeaderModifier", add=INJECTED)]},
        {"filters": [{"type": "URLRewrite"}]},
        {"backendRefs": [ref("web", port=80, filters=[filtered("URLRewrite", "urlRewrite")])]},
        {"sessionPersistence": {"type": "Cookie"}},
        {"timeouts": {"request": "soon"}},
    ],
)
def test_a_rule_that_cannot_be_carried_out_fails_its_requests_and_says_so(fields):
    world = World(gateway(), route(rule("/admin", **fields), rule("/")))
    assert [(one.match.path, one.status) for one in world.rules()] == [("/admin", 500), ("/", 0)]
    assert world.parents()[0]["PartiallyInvalid"] == "UnsupportedValue"
    world.put(route(rule("/admin", **fields)))
    assert world.parents() == [{"Accepted": "!UnsupportedValue", "ResolvedRefs": "ResolvedRefs"}]
    assert world.status()["listeners"][0]["attachedRoutes"] == 0


def test_a_match_with_a_bad_expression_is_left_out():
    bad = rule(matches=[{"path": {"type": "RegularExpression", "value": "(a"}}])
    world = World(gateway(), route(bad, rule("/good")))
    assert [one.match.path for one in world.rules()] == ["/good"]
    (_, conditions), *_ = world.translation.routes["HTTPRoute", "default/site"].parents
    assert conditions[2].message.startswith("Dropped Rule spec.rules[0]: '(a' is not a valid RE2")


def test_a_filter_of_an_extension_is_never_skipped():
    extension = filtered("ExtensionRef", "extensionRef", kind="Login", name="staff")
    world = World(gateway(), route(rule(filters=[extension])))
    assert world.rules()[0].status == 500
    assert world.parents()[0]["ResolvedRefs"] == "!InvalidKind"


@pytest.mark.parametrize(
    ("backend", "reason"),
    [
        (ref("gone", port=80), "BackendNotFound"),
        (ref("web", port=81), "BackendNotFound"),
        (ref("web", port=80, kind="Bucket"), "InvalidKind"),
        (ref("web", port=80, group="example.com"), "InvalidKind"),
        (ref("outside", port=80), "InvalidKind"),
        (ref("dns", port=53), "UnsupportedProtocol"),
        (ref("other/web", port=80), "RefNotPermitted"),
    ],
)
def test_an_invalid_backend_keeps_its_share_of_the_requests(backend, reason):
    world = World(
        gateway(),
        service("other/web"),
        service("outside", type="ExternalName"),
        service("dns", ports=[{"port": 53, "protocol": "UDP"}]),
        route(rule(backendRefs=[ref("web", port=80), backend | {"weight": 3}])),
    )
    assert world.rules()[0].backends == (Backend(WEB), Backend(None, 3))
    assert world.parents() == [{"Accepted": "Accepted", "ResolvedRefs": f"!{reason}"}]


def test_a_weight_of_zero_is_not_a_missing_weight():
    refs = [ref("web", port=80) | {"weight": 0}, ref("web", port=80)]
    world = World(gateway(), route(rule(backendRefs=refs)))
    assert world.rules()[0].backends == (Backend(WEB, 0), Backend(WEB, 1))


def test_a_grant_permits_only_what_it_names_and_only_while_it_exists():
    world = World(gateway(), service("other/web"), route(rule(backend="other/web")))
    world.put(
        grant("other/a", "GRPCRoute", "Service"),
        grant("other/b", "HTTPRoute", "Secret"),
        grant("other/c", "HTTPRoute", "Service", name="api"),
        grant("third/d", "HTTPRoute", "Service"),
    )
    assert world.rules()[0].backends == (Backend(None),)
    permission = grant("other/e", "HTTPRoute", "Service", name="web")
    world.put(permission)
    assert world.rules()[0].backends == (Backend(ServicePort("other/web", 80)),)
    world.remove(permission)
    assert world.rules()[0].backends == (Backend(None),)
