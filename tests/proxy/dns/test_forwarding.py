"""The cache and the search for loops, between real sockets."""

import asyncio
import socket

import dns.asyncquery
import dns.message
import dns.rcode
import pytest

from podling.kube import kinds
from podling.proxy.dns import upstream as forwarding
from podling.proxy.dns.dns_server import DnsConfig, DnsServer
from podling.proxy.dns.upstream import MachineUpstream, Upstream, UpstreamError
from tests.ports import free_ports
from tests.proxy.changes import Cluster
from tests.proxy.dns.name_server import ADDRESS, name_server, response
from tests.proxy.objects import service

OWN = "127.1.0.1"


@pytest.fixture
async def outside():
    async with name_server() as server:
        yield server


@pytest.fixture
def upstream(outside):
    made = Upstream([ADDRESS], outside.port)
    made.loops = []
    made.on_loop = made.loops.append
    return made


@pytest.fixture
def cluster():
    return Cluster()


@pytest.fixture
async def ask(cluster, upstream):
    config = DnsConfig(OWN, *free_ports(1), search_path=lambda _: ["default.svc.cluster.local"])
    server = DnsServer(config, cluster.informers, upstream)
    await server.start()

    async def ask(name):
        query = dns.message.make_query(name, "A")
        return await dns.asyncquery.udp(query, OWN, port=config.port, timeout=30)

    ask.port = config.port
    yield ask
    await server.stop()


async def test_a_remembered_absence_does_not_hide_a_new_service(ask, outside, cluster):
    outside.answer = lambda query: response(query, rcode=dns.rcode.NXDOMAIN, soa=(300, 300))
    for _ in range(3):
        assert (await ask("web")).rcode() == dns.rcode.NXDOMAIN
    assert outside.asked == ["web."]
    cluster.put(kinds.SERVICE, service())
    assert (await ask("web")).answer


async def test_a_change_of_the_resolver_file_empties_the_cache(outside, tmp_path, monkeypatch):
    monkeypatch.setattr(forwarding, "REREAD_SECONDS", 0)
    file, query = tmp_path / "resolv.conf", dns.message.make_query("shop.test", "A").to_wire()
    upstream = MachineUpstream(file, outside.port)
    for search, count in (("a", 1), ("a", 1), ("b", 2)):
        file.write_text(f"nameserver {ADDRESS}\nsearch {search}\n")
        await upstream.ask(query, whole=False)
        assert len(outside.asked) == count


async def test_many_clients_share_a_few_queries_and_survive_the_loss_of_one(
    upstream, outside, monkeypatch
):
    monkeypatch.setattr(forwarding, "ASK_SECONDS", 0.2)
    outside.answer = lambda q: response(q, (0, "A", "192.0.2.1")) if outside.asked[1:] else None
    queries = [dns.message.make_query("shop.test", "A") for _ in range(50)]
    answers = await asyncio.gather(
        *(upstream.ask(each.to_wire(), whole=False) for each in queries), return_exceptions=True
    )
    assert sum(isinstance(each, UpstreamError) for each in answers) == 1
    for query, answer in zip(queries, answers, strict=True):
        assert isinstance(answer, UpstreamError) or query.is_response(dns.message.from_wire(answer))
    assert len(outside.asked) == forwarding.SAME_MAX


@pytest.mark.parametrize("rcode", [None, dns.rcode.SERVFAIL])
async def test_a_failing_server_that_many_ask_is_no_loop(
    ask, upstream, outside, monkeypatch, rcode
):
    monkeypatch.setattr(forwarding, "ASK_SECONDS", 0.1)
    outside.answer = lambda query: rcode and response(query, rcode=rcode)
    await ask("lone.test")
    assert outside.asked == ["lone.test."], "nothing suggests a loop"
    await asyncio.gather(*(ask("shop.test") for _ in range(20)))
    await ask("lone.test")
    assert sum(name.startswith("podling-loop-") for name in outside.asked) == 1
    assert not upstream.loops


@pytest.mark.parametrize("name", ["shop.corp.test", ".".join(["a" * 60] * 4) + ".corp.test"])
async def test_a_loop_is_cut_short_and_named_once(ask, upstream, outside, monkeypatch, name):
    monkeypatch.setattr(forwarding, "ASK_SECONDS", 0.1)
    usual = outside.answer
    with socket.socket(type=socket.SOCK_DGRAM) as back:

        def answer(query):
            if not outside.asked[-1].endswith(".corp.test."):
                return usual(query)
            back.sendto(query.to_wire(), (OWN, ask.port))
            return None

        outside.answer = answer
        assert (await ask(name)).rcode() == dns.rcode.SERVFAIL
        assert len(outside.asked) <= forwarding.SAME_MAX + 1
        await ask(f"b{name[1:]}")
        assert (await ask("other.test")).answer
    (text,) = upstream.loops
    assert ADDRESS in text and "/etc/resolv.conf" in text


@pytest.mark.parametrize(
    ("name", "is_searched", "is_of_compose", "is_hidden"),
    [
        ("api.example.com", True, True, True),
        ("api.example.com", True, False, False),
        ("api.example.com", False, True, False),
        ("nas.cellar", True, True, False),
        ("nas", True, True, False),
    ],
)
async def test_a_wildcard_in_a_search_domain_captures_no_outside_name_of_a_compose_service(
    cluster, outside, tmp_path, name, is_searched, is_of_compose, is_hidden
):
    def answer(query):
        is_absent = query.question[0].name.to_text() == "nas.cellar."
        return response(query, rcode=dns.rcode.NXDOMAIN if is_absent else dns.rcode.NOERROR)

    async def code(name):
        query = dns.message.make_query(name, "A")
        return (await dns.asyncquery.udp(query, OWN, port=config.port, timeout=30)).rcode()

    outside.answer = answer
    (tmp_path / "resolv.conf").write_text(f"nameserver {ADDRESS}\nsearch home.test\n")
    config = DnsConfig(OWN, *free_ports(1), is_of_compose=lambda _: is_of_compose)
    upstream = MachineUpstream(tmp_path / "resolv.conf", outside.port)
    server = DnsServer(config, cluster.informers, upstream)
    await server.start()
    try:
        if is_searched:
            assert await code(f"{name}.cluster.local") == dns.rcode.NXDOMAIN
        assert (await code(f"{name}.home.test") == dns.rcode.NXDOMAIN) == is_hidden
    finally:
        await server.stop()
