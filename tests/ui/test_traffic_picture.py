"""From the nodes' counts to the picture of the view Traffic."""

import msgspec

from podling.proxy.services.balancer import Affinities, Balancer
from podling.proxy.services.routing_table import Route
from podling.proxy.traffic import (
    EDGES_MAX,
    FROM,
    LINGER_SECONDS,
    REQUESTS,
    TO,
    Edge,
    TrafficCounts,
)
from podling.tools.ui.views.traffic import sources
from podling.tools.ui.views.traffic.picture import ENDPOINTS_MAX, Facts, picture
from podling.tools.ui.views.traffic.rates import Rate, Rates, Reading
from tests.proxy.ingress.objects import ingress

WEB = "default/web"
FRONT = Edge(REQUESTS, WEB, FROM, "ingress/default/front:shop.example/")


def read(counts, now):
    return msgspec.json.decode(msgspec.json.encode(counts.read(now)), type=Reading)


def service(namespace, name):
    spec = {"clusterIP": "10.0.0.1", "ports": [{"port": 80}], "selector": {"app": name}}
    return {"metadata": {"namespace": namespace, "name": name}, "spec": spec}


def facts(rates=None, pods=1, ejected=None, routes=()):
    endpoints = [
        {"addresses": [f"10.1.0.{n}"], "targetRef": {"kind": "Pod", "name": f"web-{n:02}"}}
        for n in range(pods)
    ]
    return Facts(
        {WEB: service("default", "web"), "kube-system/dns": service("kube-system", "dns")},
        [backend for route in routes for backend in sources.backends(route)],
        lambda key: [{"endpoints": endpoints}] * 2 if key == WEB else [],
        lambda _: None,
        {WEB: rates} if rates else {},
        ejected or {},
        [],
    )


def test_a_node_counts_only_while_it_is_read():
    counts = TrafficCounts()
    assert not counts.counting
    read(counts, 100)
    counts.add(FRONT, 1, 0, 101)
    assert read(counts, 102).edges == [(*FRONT, 1, 0)]
    counts.add(FRONT, 1, 0, 102 + LINGER_SECONDS)
    assert not counts.counting
    assert read(counts, 200) == Reading(200, 200, [], [])


def test_a_full_table_begins_again_after_it_is_read():
    counts = TrafficCounts()
    read(counts, 1)
    for number in range(EDGES_MAX + 1):
        counts.add(FRONT._replace(other=str(number)), 1, 0, 1)
    assert len(read(counts, 2).edges) == EDGES_MAX
    assert read(counts, 3) == Reading(2, 3, [], [])


def test_an_edge_that_is_no_longer_used_is_forgotten_while_the_page_stays_open():
    counts = TrafficCounts()
    read(counts, 1)
    counts.add(FRONT, 1, 0, 1)
    readings = [read(counts, now) for now in range(5, 600, 5)]
    assert (readings[0].edges, readings[-1].edges) == ([(*FRONT, 1, 0)], [])


def test_a_connection_fails_only_when_its_last_endpoint_does():
    counts, endpoint = TrafficCounts(), ("10.1.0.1", 80)
    balancer = Balancer(Route(WEB, "http", (), ()), Affinities(memoryview(b"")), traffic=counts)
    read(counts, 1)
    assert balancer.order("10.2.0.1", 1) == ()
    balancer.failed("10.2.0.2", endpoint, False, 1)
    balancer.connected("10.2.0.2", endpoint, 1)
    assert {row[3]: row[4:] for row in read(counts, 2).edges} == {
        "10.2.0.1": (1, 1),
        "10.2.0.2": (0, 0),
        "10.1.0.1": (2, 1),
    }


def test_rates_add_up_over_nodes_and_outlast_a_restart():
    rates = Rates()
    rates.record("a", Reading(0, 10, [(*FRONT, 500, 0)], []))
    rates.record("a", Reading(20, 22, [(*FRONT, 8, 2)], [(WEB, "10.1.0.1")]))
    rates.record("b", Reading(5, 6, [(*FRONT, 3, 0)], []))
    assert rates.by_service() == {WEB: {FRONT: Rate(7, 1)}}
    assert rates.ejected() == {(WEB, "10.1.0.1"): ["a"]}
    for now in range(7, 14):
        rates.record("b", Reading(5, now, [(*FRONT, 3, 0)], []))
    rates.keep_only({"b"})
    assert rates.by_service() == {}


def test_an_ingress_is_shown_with_its_rate_and_with_a_service_that_is_missing():
    front = ingress("front", "shop.example/ web", "shop.example/old gone")
    gone, web = picture(facts({FRONT: Rate(4, 1)}, routes=[front]), "")["services"]
    assert (gone["name"], gone["problem"]) == ("gone", "This Service does not exist.")
    [source] = web["sources"]
    assert (source["kind"], source["name"], source["detail"]) == (
        "Ingress",
        "front",
        "shop.example/",
    )
    assert source["rates"] == web["rates"] == [{"unit": "requests", "total": 4, "failed": 1}]


def test_of_many_endpoints_the_ejected_and_the_failing_are_shown():
    failing = {Edge(REQUESTS, WEB, TO, "10.1.0.40"): Rate(1, 1)}
    [web] = picture(facts(failing, 50, {(WEB, "10.1.0.41"): ["node-1"]}), "")["services"]
    assert [(each["name"], each["state"]) for each in web["endpoints"][-2:]] == [
        ("web-40", ""),
        ("web-41", "ejected"),
    ]
    assert web["moreEndpoints"] == 50 - ENDPOINTS_MAX


def test_idle_services_of_the_system_are_shown_only_to_a_search():
    assert [each["name"] for each in picture(facts(), "")["services"]] == ["web"]
    [dns] = picture(facts(), "kube-")["services"]
    assert dns["problem"] == "No pod with an address matches its selector."


def test_a_route_with_a_loose_schema_is_left_out():
    route = {"kind": "HTTPRoute", "metadata": {"namespace": "a", "name": "b"}}
    refs = [{"name": "web", "namespace": "default"}, {"name": "x", "kind": "Bucket"}]
    spec = {"parentRefs": [{"name": "main"}], "rules": [{"backendRefs": refs}]}
    [(key, source, detail)] = sources.backends(route | {"spec": spec})
    assert (key, source, detail) == (WEB, sources.of_rule("httproute/a/b"), "of Gateway main")
    assert sources.backends(route | {"spec": {"rules": ["text"]}}) == []
