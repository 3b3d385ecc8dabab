"""Who takes the next connection."""

from dataclasses import replace
from ipaddress import ip_network

from podling.proxy.services.balancer import AFFINITY_BYTES, Affinities, Balancer
from podling.proxy.services.routing_table import Endpoint, Route

A, B, C = (Endpoint(f"127.0.0.{n}", 80) for n in (1, 2, 3))


def route(*ready: Endpoint, draining: tuple[Endpoint, ...] = (), affinity: int = 0) -> Route:
    return Route("default/web", "http", ready, draining, affinity)


def balancer_of(route: Route, memory: int = AFFINITY_BYTES) -> Balancer:
    return Balancer(route, Affinities(memoryview(bytearray(memory))))


def test_connections_go_round() -> None:
    balancer = balancer_of(route(A, B, C))
    assert [balancer.order("client", 0)[0] for _ in range(4)] == [A, B, C, A]


def test_every_endpoint_is_offered_for_a_second_try() -> None:
    balancer = balancer_of(route(A, B, C))
    balancer.order("client", 0)
    assert balancer.order("client", 0) == (B, C, A)


def test_those_that_drain_serve_only_while_none_is_ready() -> None:
    balancer = balancer_of(route(draining=(A,)))
    assert balancer.order("client", 0) == (A,)
    balancer.route = route(B, draining=(A,))
    assert balancer.order("client", 0) == (B,)


def test_no_endpoint_at_all_is_an_empty_order() -> None:
    assert balancer_of(route()).order("client", 0) == ()


def test_a_client_with_affinity_keeps_its_endpoint() -> None:
    balancer = balancer_of(route(A, B, affinity=10))
    balancer.connected("client", B, 0)
    assert [balancer.order("client", 5)[0] for _ in range(3)] == [B, B, B]


def test_affinity_ends_with_its_time_or_its_endpoint() -> None:
    balancer = balancer_of(route(A, B, affinity=10))
    balancer.connected("client", B, 0)
    assert balancer.order("client", 11)[0] == A
    balancer.route = route(A, affinity=10)
    assert balancer.order("client", 1) == (A,)


def test_the_longest_silent_client_is_forgotten_when_there_is_no_room() -> None:
    balancer = balancer_of(route(A, B, affinity=10), memory=AFFINITY_BYTES // 8192)
    for n in range(9):
        balancer.connected(f"client-{n}", B, n)
    assert {balancer.order(f"client-{n}", 9)[0] for n in range(1, 9)} == {B}
    assert balancer.order("client-0", 9) == (A, B)


def test_proxies_that_share_memory_agree_from_the_first_connection_on() -> None:
    one = balancer_of(route(A, B, affinity=10))
    other = Balancer(route(C, B, A, affinity=10), one.affinities)
    assert one.order("client", 0)[0] == other.order("client", 0)[0] == A


def test_a_client_outside_the_source_ranges_gets_no_endpoint() -> None:
    balancer = balancer_of(replace(route(A), source_ranges=(ip_network("10.0.0.0/8"),)))
    assert (balancer.order("10.1.1.1", 0), balancer.order("11.1.1.1", 0)) == ((A,), ())


def test_the_source_ranges_also_hold_for_a_client_with_a_route_of_its_own() -> None:
    ranges, by_client = (ip_network("10.0.0.0/8"),), ((ip_network("0.0.0.0/0"), route(A)),)
    balancer = balancer_of(replace(route(A, B), source_ranges=ranges, by_client=by_client))
    assert (balancer.order("10.1.1.1", 0), balancer.order("11.1.1.1", 0)) == ((A,), ())


def test_an_endpoint_that_timed_out_comes_last_until_one_attempt_succeeds() -> None:
    balancer = balancer_of(route(A, B))
    balancer.timed_out(A, 0)
    assert {balancer.order("client", 1) for _ in range(4)} == {(B, A)}
    assert [balancer.order("client", 31)[0] for _ in range(6)].count(A) == 1
    balancer.connected("client", A, 31)
    assert [balancer.order("client", 31)[0] for _ in range(6)].count(A) == 3


def test_without_failover_each_endpoint_gets_its_turn_alone_even_if_it_is_slow() -> None:
    balancer = balancer_of(route(A, B))
    balancer.timed_out(A, 0)
    balancer.failover.enabled = False
    assert [balancer.order("client", 1) for _ in range(3)] == [(A,), (B,), (A,)]
    assert not balancer.refused_flow(A, 1)
    balancer.failover.enabled = True
    assert balancer.order("client", 1) == (B, A)


def test_an_endpoint_is_reported_once_in_a_while_if_its_failures_keep_being_hidden() -> None:
    balancer, reports = balancer_of(route(A, B)), []
    balancer.failover.report = lambda service, text: reports.append((service, text.split()[1]))
    for now in (0, 1, 2, 3, 4, 1000, 1001, 1002, 2000, 3000, 4000):
        balancer.failed("client", A, False, now)
        balancer.failed("client", B, True, now)
    assert reports == [("default/web", "127.0.0.1:80")] * 2
