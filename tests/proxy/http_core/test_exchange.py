"""What a rule does to requests: balancing, retries, timeouts, filters and TLS."""

import asyncio
import json
import ssl
from collections import Counter
from ipaddress import ip_network

import aiohttp
import pytest
from aiohttp import web
from prometheus_client import CollectorRegistry

from podling.proxy.http_core import tls_contexts
from podling.proxy.http_core.access_log import AccessLog
from podling.proxy.http_core.metrics import RequestMetrics
from podling.proxy.http_core.table import (
    Affinity,
    Backend,
    BackendTls,
    BasicAuth,
    ClientVerification,
    Cors,
    Ejection,
    Fault,
    HeaderEdits,
    Match,
    Mirror,
    Retry,
    Timeouts,
)
from tests.proxy.certificates import self_signed, trusting
from tests.proxy.http_core.rig import echo, never, rule, to
from tests.waiting import until


async def unavailable(_request):
    return web.Response(status=503)


async def statuses(rig, count, **options):
    return Counter([(await rig.fetch(**options)).status for _ in range(count)])


async def test_requests_on_one_connection_take_turns_at_the_endpoints(rig):
    ports = [await rig.endpoint() for _ in range(3)]
    rig.serve()
    assert [(await rig.echoed())["port"] for _ in range(6)] == ports * 2


async def test_weights_share_requests_and_an_invalid_backend_gets_500(rig):
    await rig.endpoint()
    rig.serve(rule(backends=(to("web", weight=3), Backend(None), to("none", weight=0))))
    seen = await statuses(rig, 200)
    assert seen.keys() == {200, 500}
    assert 35 < seen[500] < 65


async def test_the_only_backend_gets_nothing_if_its_weight_is_zero(rig):
    await rig.endpoint()
    rig.serve(rule(backends=(to("web", weight=0),)))
    assert (await rig.fetch()).status == 500


async def test_any_request_goes_to_the_next_endpoint_if_one_refuses_it(rig):
    rig.refusing()
    rig.serve()
    assert (await rig.fetch()).status == 502
    for _ in range(2):
        rig.refusing()
    await rig.endpoint()
    assert (await rig.echoed(method="POST", data="a" * 300_000))["body"] == "a" * 300_000


async def test_only_an_idempotent_request_is_repeated_after_a_broken_connection(rig):
    await rig.saying(b"")
    await rig.endpoint()
    rig.serve()
    assert await statuses(rig, 4, method="PUT", data="a") == {200: 4}
    assert await statuses(rig, 4, method="POST", data="a") == {200: 2, 502: 2}


async def test_a_retry_repeats_only_what_is_safe(rig):
    await rig.endpoint(handler=unavailable)
    await rig.endpoint()
    rig.serve(rule(retry=Retry()))
    assert await statuses(rig, 4) == {200: 4}
    assert await statuses(rig, 4, method="POST", headers={"Idempotency-Key": "1"}) == {200: 4}
    assert await statuses(rig, 4, method="POST") == {200: 2, 503: 2}


async def test_an_attempt_that_takes_too_long_is_retried(rig):
    await rig.scripted(never)
    await rig.saying(b"HTTP/1.1 204 OK\r\n\r\n")
    rig.serve(rule(retry=Retry(attempts=20), timeouts=Timeouts(attempt=0.1)))
    assert (await rig.fetch()).status == 204


@pytest.mark.parametrize("kind", ["request", "attempt", "idle"])
async def test_an_endpoint_that_hangs_gives_504_and_harms_no_other_route(rig, kind):
    await rig.scripted(never, "slow")
    await rig.endpoint()
    rig.serve(rule("slow", match=Match("/slow"), timeouts=Timeouts(**{kind: 0.05})), rule())
    slow, other = await asyncio.gather(rig.fetch("/slow"), rig.fetch())
    assert (slow.status, other.status) == (504, 200)


@pytest.mark.ci
async def test_an_endpoint_that_hangs_in_its_response_breaks_it_off(rig):
    async def begin(_reader, writer):
        writer.write(b"HTTP/1.1 200 OK\r\n\r\nhalf")
        await never()

    await rig.scripted(begin)
    rig.serve(rule(timeouts=Timeouts(idle=1)))
    with pytest.raises(aiohttp.ClientError):
        await rig.fetch()


async def test_a_failing_endpoint_is_ejected(rig):
    failing, ejected = await rig.endpoint(handler=unavailable), []
    await rig.endpoint()
    rig.forwarding.ejected.append(lambda _, endpoint: ejected.append(endpoint[1]))
    rig.serve(rule(ejection=Ejection(failures=3, seconds=60)))
    assert await statuses(rig, 20) == {503: 3, 200: 17}
    assert ejected == [failing]


async def test_endpoints_that_a_policy_denies_are_not_called(rig):
    _, allowed = await rig.endpoint(), [await rig.endpoint()]
    rig.forwarding.allows = lambda _, endpoint: endpoint[1] in allowed
    rig.serve()
    assert [(await rig.echoed())["port"] for _ in range(3)] == allowed * 3
    allowed.clear()
    assert b"NetworkPolicy" in (await rig.fetch()).body


async def test_a_cookie_keeps_a_client_with_its_endpoint_while_that_exists(rig):
    for _ in range(3):
        await rig.endpoint()
    rig.serve(rule(affinity=Affinity("pod")))
    first = await rig.fetch()
    headers, port = (
        {"Cookie": first.headers["Set-Cookie"].split(";")[0]},
        (await first.json())["port"],
    )
    assert {(await rig.echoed(headers=headers))["port"] for _ in range(4)} == {port}
    rig.set_endpoints("web", [one for one in rig.services["web"] if one[1] != port])
    assert "Set-Cookie" in (await rig.fetch(headers=headers)).headers


async def test_no_request_fails_while_tables_and_endpoints_change(rig):
    ports = [await rig.endpoint() for _ in range(2)]
    rig.serve()
    load = asyncio.gather(*(statuses(rig, 40) for _ in range(4)))
    while not load.done():
        ports.reverse()
        rig.serve(rule(), rule("other"))
        rig.set_endpoints("web", [("127.0.0.1", ports[0])])
        await asyncio.sleep(0)
    assert load.result() == [{200: 40}] * 4


async def test_a_closed_port_finishes_the_request_in_progress(rig):
    began, go_on = asyncio.Event(), asyncio.Event()

    async def slow(request):
        began.set()
        await go_on.wait()
        return await echo(request)

    await rig.endpoint(handler=slow)
    rig.serve()
    pending = asyncio.gather(rig.fetch())
    await began.wait()
    rig.port.close()
    go_on.set()
    assert (await pending)[0].status == 200
    await until(lambda: not rig.servers.connections, "the connection is closed")


async def test_headers_are_edited_for_the_rule_and_then_for_the_backend(rig):
    await rig.endpoint()
    edits = HeaderEdits(set=(("A", "new"),), add=(("B", "2"),), remove=("C",))
    backend = to("web", request_headers=HeaderEdits(add=(("B", "3"),), set=(("Host", "inner"),)))
    rig.serve(
        rule(
            request_headers=edits,
            backends=(backend,),
            response_headers=HeaderEdits(remove=("Server",)),
        )
    )
    response = await rig.fetch(headers={"a": "old", "b": "1", "c": "1"})
    seen = (await response.json())["headers"]
    assert [seen.get(name) for name in ("a", "b", "c", "host")] == ["new", "1,2,3", None, "inner"]
    assert "Server" not in response.headers


async def test_a_mirror_gets_a_copy_and_cannot_hold_up_the_request(rig):
    copy = asyncio.Future()

    async def note(request):
        copy.set_result(await request.read())
        return web.Response(status=500)

    await rig.endpoint()
    await rig.endpoint("copy", note)
    await rig.scripted(never, "stuck")
    rig.serve(rule(mirrors=tuple(Mirror(to(name)) for name in ("copy", "stuck", "empty"))))
    assert (await rig.echoed(method="POST", data="hello"))["body"] == "hello"
    assert await copy == b"hello"


async def test_faults_are_injected(rig):
    await rig.endpoint()
    rig.serve(rule(fault=Fault(status=418, status_fraction=0.5)))
    assert (await statuses(rig, 20, method="POST", data="a")).keys() == {200, 418}
    rig.serve(rule(fault=Fault(delay=60, delay_fraction=1), timeouts=Timeouts(request=0.02)))
    assert (await rig.fetch()).status == 504


@pytest.mark.parametrize(
    ("allowed", "denied", "status"),
    [("127.0.0.0/8", "::/0", 200), ("10.0.0.0/8", "::/0", 403), ("0.0.0.0/0", "127.0.0.1", 403)],
)
async def test_source_ranges_judge_the_real_address(rig, allowed, denied, status):
    await rig.endpoint()
    rig.serve(rule(allowed_sources=(ip_network(allowed),), denied_sources=(ip_network(denied),)))
    assert (await rig.fetch(headers={"X-Forwarded-For": "10.0.0.1"})).status == status


async def test_basic_authentication_lets_only_the_right_password_through(rig):
    await rig.endpoint()
    users = (("ann", "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="),)
    rig.serve(rule(basic_auth=BasicAuth('the "shop"', users)))
    refused = await rig.fetch()
    assert (refused.status, refused.headers["WWW-Authenticate"]) == (
        401,
        r'Basic realm="the \"shop\""',
    )
    for given, status in (
        ("YW5uOnNlY3JldA==", 200),
        ("YW5uOndyb25n", 401),
        ("Ym9iOnNlY3JldA==", 401),
        ("=a", 401),
    ):
        headers = {"Authorization": f"Basic {given}"}
        assert await statuses(rig, 2, method="POST", data=bytes(200_000), headers=headers) == {
            status: 2
        }


async def test_cors_is_answered_for_listed_origins_only(rig):
    await rig.endpoint()
    rig.serve(rule(cors=Cors(("https://*.shop.example",), ("*",), credentials=True)))
    asking = {"Origin": "https://a.shop.example", "Access-Control-Request-Method": "PUT"}
    preflight = await rig.fetch(method="OPTIONS", headers=asking)
    assert (preflight.status, preflight.headers["Access-Control-Allow-Methods"]) == (204, "PUT")
    for origin, allowed in (asking["Origin"], True), ("https://ashop.example", False):
        response = await rig.fetch(headers={"Origin": origin})
        assert response.headers.get("Access-Control-Allow-Origin") == (origin if allowed else None)


async def test_a_request_that_loops_is_stopped(rig):
    rig.serve()
    rig.add("web", rig.number)
    assert (await rig.fetch()).status == 508


async def test_the_certificate_follows_the_name_and_the_table(rig):
    first, second, wild = self_signed("a.test"), self_signed("a.test"), self_signed("*.b.test")
    await rig.endpoint()

    async def protocol(name, certificate):
        seen = await rig.echoed(scheme="https", ssl=trusting(certificate), server_hostname=name)
        return seen["headers"]["x-forwarded-proto"]

    rig.serve(tls=True, certificates={"a.test": first, "*.b.test": wild})
    assert await protocol("a.test", first) == await protocol("x.b.test", wild) == "https"
    with pytest.raises(aiohttp.ClientError):
        await protocol("c.test", first)
    rig.serve(tls=True, certificates={"a.test": second})
    assert await protocol("a.test", second) == "https"


async def test_a_client_needs_a_certificate_if_the_site_says_so(rig, tmp_path):
    server, known = self_signed("a.test"), self_signed("client")
    await rig.endpoint()
    rig.serve(
        tls=True, certificates={"": server}, client_verification=ClientVerification(known.chain)
    )

    async def call(own):
        context = trusting(server)
        if own:
            (tmp_path / "own").write_bytes(own.chain + own.key)
            context.load_cert_chain(tmp_path / "own")
        return await rig.fetch(scheme="https", ssl=context, server_hostname="a.test")

    assert (await call(known)).status == 200
    for own in (None, self_signed("stranger")):
        with pytest.raises((aiohttp.ClientError, ssl.SSLError)):
            await call(own)


async def test_an_endpoints_certificate_is_verified_as_the_backend_says(rig):
    own, other = self_signed("web.test"), self_signed("web.test")
    await rig.endpoint(tls=tls_contexts.serving(own, None))
    for tls, status in [
        (BackendTls("web.test", authorities=own.chain), 200),
        (BackendTls("else.test", authorities=own.chain), 502),
        (BackendTls("web.test", authorities=other.chain), 502),
        (BackendTls("else.test", authorities=own.chain, names=("web.test",)), 200),
        (BackendTls("web.test", authorities=own.chain, names=("else.test",)), 502),
        (BackendTls(verify=False), 200),
    ]:
        rig.serve(rule(backends=(to("web", tls=tls),)))
        assert (await rig.fetch()).status == status, tls


async def test_each_route_has_metrics_and_a_bounded_log_without_queries(rig, tmp_path):
    metrics = RequestMetrics("http", ["route"], lambda finished: (finished.route,))
    log, registry = AccessLog(tmp_path / "log", lambda: 1.0, file_bytes=100), CollectorRegistry()
    registry.register(metrics)
    rig.forwarding.observers += [metrics.observe, log.observe]
    await rig.endpoint()
    rig.serve(rule(match=Match("/a")))
    await rig.fetch("/b")
    log.flush()
    await rig.fetch("/a?token=secret", "POST", data="hello")
    log.flush()
    assert registry.get_sample_value("http_requests_total", {"route": "web", "code": "200"}) == 1
    assert registry.get_sample_value("http_requests_total", {"route": "", "code": "404"}) == 1
    assert registry.get_sample_value("http_request_duration_seconds_count", {"route": "web"}) == 1
    assert [path.name for path in tmp_path.iterdir()] == ["log.1"]
    entry = json.loads((tmp_path / "log.1").read_text())
    assert (entry["path"], entry["route"], entry["status"], entry["received"]) == (
        "/a",
        "web",
        200,
        5,
    )


async def test_a_websocket_outlives_the_timeout_of_its_attempt(rig):
    async def switch(reader, writer):
        writer.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n")
        writer.write(await reader.readexactly(2))

    await rig.scripted(switch)
    await rig.scripted(never, "slow")
    timeouts = Timeouts(attempt=0.5)
    rig.serve(rule("slow", match=Match("/slow"), timeouts=timeouts), rule(timeouts=timeouts))
    reader, writer = await rig.connect()
    writer.write(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n")
    await reader.readuntil(b"\r\n\r\n")
    assert (await rig.fetch("/slow")).status == 504
    writer.write(b"hi")
    assert await reader.read() == b"hi"


async def test_odd_ca_bundles_and_names_fail_only_their_own_requests(rig):
    own = self_signed("web.test")
    commented = "# Société\n".encode() + own.chain
    await rig.endpoint(tls=tls_contexts.serving(own, None))
    for name, status in ("web.test", 200), ("a" * 64, 502):
        rig.serve(rule(backends=(to("web", tls=BackendTls(name, authorities=commented)),)))
        assert (await rig.fetch()).status == status
    for bundle in (commented, b"nonsense"):
        rig.serve(tls=True, certificates={"": own}, client_verification=ClientVerification(bundle))
        with pytest.raises((aiohttp.ClientError, ssl.SSLError)):
            await rig.fetch(scheme="https", ssl=trusting(own), server_hostname="web.test")


async def test_without_failover_a_refusing_endpoint_fails_its_share_of_requests(rig):
    rig.forwarding.failover.enabled = False
    rig.refusing()
    await rig.endpoint()
    rig.serve()
    assert await statuses(rig, 6) == {200: 3, 502: 3}


@pytest.mark.parametrize(("has_survivor", "count"), [(True, 1), (False, 0)])
async def test_a_refusal_is_reported_as_hidden_only_if_another_endpoint_has_accepted(
    rig, has_survivor, count
):
    hidden = rig.forwarding.failover._failures
    rig.refusing()
    await rig.endpoint() if has_survivor else rig.refusing()
    rig.serve()
    await statuses(rig, 2)
    assert len(hidden) == count


async def test_a_refusal_is_not_reported_as_hidden_if_the_rule_asks_for_retries(rig):
    rig.refusing()
    await rig.endpoint()
    rig.serve(rule(retry=Retry(1)))
    assert await statuses(rig, 2) == {200: 2}
    assert not rig.forwarding.failover._failures


@pytest.mark.parametrize(
    ("answer", "shown"),
    [(None, "cannot connect to the endpoint"), (b"nonsense", "the response is malformed")],
)
async def test_a_visitor_sees_no_address_or_raw_error_but_the_log_has_it(rig, answer, shown):
    await rig.saying(answer) if answer else rig.refusing()
    rig.serve()
    assert (await rig.fetch()).body.decode() == f"{shown}\n"
    assert rig.finished[-1].problem.startswith(f"{shown}: ")
