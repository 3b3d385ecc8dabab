"""The callers' rules of the mesh at the pods' own addresses."""

import itertools

from hypothesis import given
from hypothesis import strategies as st

from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Call, Direction, Permit, Ports, Rules
from podling.proxy.mesh import pod_restrictions
from podling.proxy.pods import read_pod
from podling.proxy.policy import explanations
from podling.proxy.policy.compiler import World
from podling.proxy.policy.restrictions import Limit, narrowed
from podling.proxy.policy.topology import INGRESS_PROXY
from tests.proxy.objects import service
from tests.proxy.policy.objects import TOPOLOGY, pod

SETS = st.sets(st.integers(0, 2)).map(AddressSet.of)
RANGES = st.lists(st.integers(1, 3), min_size=2, max_size=2).map(sorted)
PORTS = st.just(Ports()) | st.builds(
    lambda protocol, ends: Ports(protocol, *ends), st.sampled_from(["TCP", "UDP"]), RANGES
)


@given(
    st.builds(Direction, SETS, st.lists(st.builds(Permit, SETS, SETS, PORTS), max_size=3)),
    st.lists(st.builds(Limit, SETS, SETS, PORTS, st.just("")), max_size=3),
)
def test_narrowed_rules_deny_what_a_limit_denies_and_change_nothing_else(ingress, limits):
    before = Rules(ingress=ingress)
    ingress = narrowed(ingress, limits)
    for fields in itertools.product(range(3), range(3), ("TCP", "UDP"), range(5)):
        call = Call(*fields)
        denied = call.source != call.destination and any(one.denies(call) for one in limits)
        assert Rules(ingress=ingress).allows(call) == (before.allows(call) and not denied)


def test_the_permits_grow_only_in_proportion_to_a_pods_limits():
    callers, called = range(30), AddressSet.of([100])
    limits = [
        Limit(AddressSet.of(set(callers) - {one}), called, Ports("TCP", one + 1, one + 1), "")
        for one in callers
    ]
    assert len(narrowed(Direction(), limits).permits) < 2 * len(limits)


def test_the_ports_behind_a_service_are_closed_to_other_pods_and_to_the_ingress():
    ports = [{"port": 80, "targetPort": "http"}, {"port": 53, "protocol": "UDP"}]
    web = pod_restrictions.read_service(service(selector={"name": "web"}, ports=ports))
    namespace = {"metadata": {"annotations": {"mesh.podling.io/allowed-callers": "shop"}}}
    pods = [
        pod(
            "web",
            podIP="10.44.64.2",
            ports=[{"name": "http", "containerPort": 8080, "protocol": "TCP"}],
        ),
        pod("shop", podIP="10.44.64.3", serviceAccountName="shop"),
        pod("other", podIP="10.44.64.4", serviceAccountName="other"),
    ]
    restricted = pod_restrictions.restrictions([web], lambda _: namespace)
    world = World(TOPOLOGY, [], map(read_pod, pods), {}, restricted)
    called, shop, other, node, outside = map(
        parse, ("10.44.64.2", "10.44.64.3", "10.44.64.4", "10.44.254.1", "192.0.2.1")
    )

    def callers(*port):
        every = shop, other, INGRESS_PROXY, node, outside
        return [one for one in every if world.rules.allows(Call(one, called, *port))]

    assert callers("TCP", 8080) == callers("UDP", 53) == [shop, node]
    assert len(callers("TCP", 80)) == 5
    (verdict,) = explanations.verdicts(world, Call(other, called, "TCP", 8080), None)
    assert not verdict.allowed
    assert "allowed-callers of the Service default/web" in verdict.findings[1].text
