"""After each change, a running DNS server with a full cache answers as a new one does."""

from random import Random

import dns.message
import pytest

from podling.proxy.dns.dns_server import DnsConfig, DnsServer
from podling.proxy.dns.upstream import Upstream
from tests.proxy.changes import Cluster

QUESTIONS = [
    *((f"{name}.default.svc.cluster.local", "A") for name in ("web", "db", "first.shop")),
    *((f"{name}.default.svc.cluster.local", "SRV") for name in ("_http._tcp.web", "db")),
    *((f"{host}.23.127.in-addr.arpa", "PTR") for host in ("2.65", "3.65", "8.0")),
]
QUERIES = {each: dns.message.make_query(*each, id=1).to_wire() for each in QUESTIONS}


def server_of(cluster):
    return DnsServer(DnsConfig("127.0.0.1", 0), cluster.informers, Upstream(()))


def lines(response):
    return response and sorted(str(dns.message.from_wire(response)).splitlines())


@pytest.mark.ci
@pytest.mark.parametrize("seed", [1, 2])
async def test_a_running_server_answers_as_a_new_one(seed):
    rng, cluster = Random(seed), Cluster()
    running = server_of(cluster)
    await running.start()
    try:
        for _ in range(50):
            change, new = cluster.change(rng), server_of(cluster.listed())
            for question, query in QUERIES.items():
                found, expected = (each.respond(query, stream=False) for each in (running, new))
                assert found == expected or lines(found) == lines(expected), (change, question)
    finally:
        await running.stop()
