"""From the nodes' counts to the picture of the view Traffic."""

import dataclasses
from dataclasses import replace

import msgspec
import pytest

from podling.proxy.services.balancer import Affinities, Balancer
from podling.proxy.services.routing_table import Route
from podling.proxy.traffic import (
    CONNECTIONS,
    EDGES_MAX,
    FROM,
    LINGER_SECONDS,
    REQUESTS,
    TO,
    Edge,
    TrafficCounts,
)
from podling.tools.ui.views.traffic import sources
from podling.tools.ui.views.traffic.picture import (
    CARRIED,
    ENDPOINTS_MAX,
    OPAQUE,
    REFUSED,
    SERVICES_MAX,
    Facts,
    picture,
)
from podling.tools.ui.views.traffic.rates import AGE_MAX, Rate, Rates, Reading
from tests.proxy.ingress.objects import ingress

WEB = "default/web"
FRONT = Edge(REQUESTS, WEB, FROM, "ingress/default/front:shop.example/")
CALL = Edge(CONNECTIONS, WEB, FROM, "10.2.0.1")
WORKER = {"metadata": {"namespace": "default", "name": "worker"}}


def read(counts, now):
    return msgspec.json.decode(msgspec.json.encode(counts.read(now)), type=Reading)


def service(namespace, name):
    spec = {"clusterIP": "10.0.0.1", "ports": [{"port": 80}], "selector": {"app": name}}
    return {"metadata": {"namespace": namespace, "name": name}, "spec": spec}


def facts(rates=None, pods=1, ejected=None, routes=(), **conditions):
    endpoints = [
        {"addresses": [f"10.1.0.{n}"], "targetRef": {"kind": "Pod", "name": f"web-{n:02}"}}
        | {"conditions": conditions}
        for n in range(pods)
    ]
    return Facts(
        {WEB: service("default", "web"), "kube-system/dns": service("kube-system", "dns")},
        [backend for route in routes for backend in sources.backends(route)],
        lambda key: (
            [{"metadata": {}, "ports": [{"port": 80}], "endpoints": endpoints}] * 2
            if key == WEB
            else []
        ),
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


@pytest.mark.parametrize("earlier", [[], [Reading(0, 99 - AGE_MAX, [(*FRONT, 9, 0)], [])]])
def test_what_was_counted_before_a_page_was_opened_or_while_it_was_hidden_is_no_rate(earlier):
    rates = Rates()
    for each in (*earlier, Reading(0, 100, [(*FRONT, 500, 0)], [])):
        rates.record("a", each)
    assert (rates.by_service(), rates.is_complete) == ({}, False)
    rates.record("a", Reading(0, 101, [(*FRONT, 502, 0)], []))
    assert (rates.by_service(), rates.is_complete) == ({WEB: {FRONT: Rate(2, 0)}}, True)


@pytest.mark.parametrize(
    "broken",
    [{"pods": 0}, {"ready": False}, {"ready": False, "terminating": True, "serving": False}],
)
def test_a_service_without_an_endpoint_refuses_the_callers_that_it_had(broken):
    callers = sources.Callers()
    callers.record({WEB: [CALL, FRONT], "default/gone": [CALL]}, [WEB], lambda _: WORKER)
    callers.record({WEB: []}, [WEB], lambda _: None)
    assert [*callers.by_service] == [WEB]
    [web] = picture(replace(facts(**broken), callers=callers.by_service), "")["services"]
    assert (web["isRefusing"], web["isMeasured"], web["caveat"]) == (True, False, REFUSED)
    assert [(each["name"], each["state"]) for each in web["sources"]] == [
        ("worker", "gets refused")
    ]
    lately = replace(facts({CALL: Rate(1)}, **broken), pod_at=lambda _: WORKER)
    [web] = picture(replace(lately, callers=callers.by_service), "")["services"]
    assert len(web["sources"]) == 1
    for working in (facts(), facts(ready=False, terminating=True)):
        [web] = picture(replace(working, callers=callers.by_service), "")["services"]
        assert (web["isRefusing"], web["isMeasured"], web["sources"]) == (False, True, [])


def test_a_port_without_an_endpoint_is_named():
    known = facts()
    known.services[WEB]["spec"]["ports"].append({"name": "admin", "port": 81})
    [web] = picture(known, "")["services"]
    assert web["problem"] == "No endpoint serves port 81."
    assert (web["isRefusing"], web["isMeasured"]) == (False, False)


def test_a_service_whose_port_a_node_cannot_open_is_not_shown_as_idle():
    rates = Rates()
    rates.record("node-1", read(TrafficCounts(), 0))
    rates.record("node-2", read(TrafficCounts(lambda: {WEB: "it has too many open files"}), 0))
    known = dataclasses.replace(facts(), unserved=rates.unserved())
    known.services["default/a"] = service("default", "a") | {"spec": {"type": "ExternalName"}}
    web, _ = picture(known, "")["services"]
    assert web["problem"] == "node-2 does not serve all of its ports: it has too many open files"
    assert not web["isMeasured"]
    assert web["caveat"].startswith("Refused calls are not counted")


def test_cluster_dns_needs_no_pods():
    known = replace(facts(), services={"kube-system/kube-dns": service("kube-system", "kube-dns")})
    [dns] = picture(known, "dns")["services"]
    assert (dns["problem"], dns["isRefusing"]) == ("", False)


def test_a_service_says_which_errors_are_not_measured():
    counts, rates = TrafficCounts(), Rates()
    read(counts, 1)
    counts.add_connection(WEB, "10.2.0.1", "10.1.0.0", 1)
    rates.record("a", read(counts, 2))
    measured = {FRONT: Rate(1)}, {FRONT: Rate(1), CALL: Rate(1)}, rates.by_service()[WEB]
    shown = [picture(facts(each), "")["services"][0] for each in measured]
    assert [each["caveat"] for each in shown] == ["", OPAQUE, CARRIED]
    assert shown[-1]["rates"] == [{"unit": "connections", "total": 1, "failed": 0}]


def test_of_many_services_the_broken_and_the_busiest_are_shown():
    names = [*(f"a-{n}" for n in range(SERVICES_MAX)), "busy", "empty", "failing", "headless"]
    services = {f"default/{name}": service("default", name) for name in names}
    services["default/headless"]["spec"]["clusterIP"] = "None"
    rates = {key: {CALL: Rate(1)} for key in services if "/a-" in key}
    rates |= {"default/busy": {CALL: Rate(2)}, "default/failing": {CALL: Rate(0.5, 0.1)}}
    slices = facts().slices_of(WEB)
    known = replace(
        facts(),
        services=services,
        rates=rates,
        slices_of=lambda key: slices if key in rates else [],
    )
    shown = [each["name"] for each in picture(known, "")["services"]]
    assert (shown[:3], shown[-1]) == (["failing", "empty", "headless"], "busy")
    assert len(shown) == SERVICES_MAX
    ejecting = replace(known, ejected={("default/busy", "10.1.0.0"): ["node-1"]})
    assert picture(ejecting, "")["services"][0]["name"] == "busy"


def test_the_search_ignores_case():
    assert [each["name"] for each in picture(facts(), "Default/WEB")["services"]] == ["web"]
