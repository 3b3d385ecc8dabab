"""Random policies give the verdicts of a naive reading of the API reference."""

from ipaddress import ip_address, ip_network
from itertools import product
from random import Random

import pytest

from podling.firewall import packet_rules
from podling.firewall.address_sets import AddressSet, parse
from podling.firewall.packet_rules import Call
from podling.proxy.policy import explanations, frontends
from podling.proxy.policy.compiler import ENTRIES_MAX
from podling.proxy.policy.frontends import Frontend
from tests.proxy.objects import service
from tests.proxy.policy.objects import TOPOLOGY, named, pod, policy, world

OUTSIDE = ["192.0.2.1", "192.0.2.200", "2001:db8::1"]
BLOCKS = [
    {"cidr": "0.0.0.0/0"},
    {"cidr": "0.0.0.0/0", "except": ["10.44.64.0/23", "192.0.2.128/25"]},
    {"cidr": "10.44.65.0/24", "except": ["10.44.65.2/32"]},
    {"cidr": "192.0.2.7/25"},
    {"cidr": "2001:db8::/32"},
]
PROTOCOLS, PORTS = ["TCP", "UDP"], [80, 81, 90]


def some(rng, make, most=2):
    return [make() for _ in range(rng.randint(0, most))]


def random_labels(rng):
    return {key: rng.choice("xy") for key in "ab" if rng.random() < 0.7}


def random_selector(rng):
    def expression():
        operator = rng.choice(["In", "NotIn", "Exists", "DoesNotExist"])
        values = {"values": [rng.choice("xy")]} if operator.endswith("In") else {}
        return {"key": rng.choice("ab"), "operator": operator, **values}

    return rng.choice(
        [{}, {"matchLabels": {"a": "x"}}, {"matchExpressions": some(rng, expression)}]
    )


def random_rule(rng, peers):
    def peer():
        fields = rng.choice([[], ["pod"], ["namespace"], ["pod", "namespace"]])
        selectors = {f"{field}Selector": random_selector(rng) for field in fields}
        return selectors or {"ipBlock": rng.choice(BLOCKS)}

    def port():
        forms = [{}, {"port": rng.choice(PORTS)}, {"port": "web"}, {"port": 81, "endPort": 90}]
        return {"protocol": rng.choice([*PROTOCOLS, "SCTP"]), **rng.choice(forms)}

    return {peers: some(rng, peer), "ports": some(rng, port)}


def random_cluster(rng):
    namespaces = {name: random_labels(rng) for name in ("one", "two")}
    pods = {}
    for number in range(6):
        address, ports = f"10.44.{65 + number % 2}.{2 + number // 2}", rng.choice(PORTS)
        port = {"name": "web", "containerPort": ports, "protocol": rng.choice(PROTOCOLS)}
        declared = [port][: rng.randint(0, 1)]
        namespace = rng.choice(list(namespaces))
        pods[address] = pod(
            f"p{number}",
            podIP=address,
            namespace=namespace,
            labels=random_labels(rng),
            ports=declared,
        )
    policies = []
    for number in range(rng.randint(1, 4)):
        rules = {
            direction: some(rng, lambda peers=peers: random_rule(rng, peers))
            for direction, peers in rng.sample(
                [("ingress", "from"), ("egress", "to")], rng.randint(1, 2)
            )
        }
        namespace = rng.choice(list(namespaces))
        policies.append(policy(f"n{number}", random_selector(rng), namespace, **rules))
    return policies, pods, namespaces


def selects(selector, labels):
    def holds(key, operator, values=()):
        met = labels.get(key) in values if operator.endswith("In") else key in labels
        return met == (operator in ("In", "Exists"))

    wanted = selector.get("matchLabels", {}).items()
    return wanted <= labels.items() and all(
        holds(**e) for e in selector.get("matchExpressions", [])
    )


class Reference:
    def __init__(self, policies, pods, namespaces):
        self.policies, self.pods, self.namespaces = policies, pods, namespaces

    def allows(self, source, destination, protocol, port):
        target = self.pods.get(destination), protocol, port
        return source == destination or (
            self._lets(source, "egress", "to", destination, target)
            and self._lets(destination, "ingress", "from", source, target)
        )

    def _lets(self, address, direction, peers, other, target):
        own = self.pods.get(address, {}).get("metadata")
        isolating = [
            one["spec"]
            for one in self.policies
            if own
            and one["metadata"]["namespace"] == own["namespace"]
            and direction.title() in one["spec"]["policyTypes"]
            and selects(one["spec"]["podSelector"], own["labels"])
        ]
        return not isolating or any(
            (not rule[peers] or any(self._is(p, other, own["namespace"]) for p in rule[peers]))
            and (not rule["ports"] or any(self._has(entry, *target) for entry in rule["ports"]))
            for spec in isolating
            for rule in spec[direction]
        )

    def _is(self, peer, address, home):
        if block := peer.get("ipBlock"):
            inside = [
                ip_address(address) in ip_network(cidr, strict=False)
                for cidr in (block["cidr"], *block.get("except", []))
            ]
            return inside[0] and not any(inside[1:])
        if address not in self.pods:
            return False
        found = self.pods[address]["metadata"]
        if "namespaceSelector" in peer:
            is_there = selects(peer["namespaceSelector"], self.namespaces[found["namespace"]])
        else:
            is_there = found["namespace"] == home
        return is_there and selects(peer.get("podSelector", {}), found["labels"])

    def _has(self, entry, called, protocol, port):
        if entry["protocol"] != protocol:
            return False
        if entry.get("port") == "web":
            declared = {"name": "web", "containerPort": port, "protocol": protocol}
            return bool(called) and declared in called["spec"]["containers"][0]["ports"]
        return "port" not in entry or entry["port"] <= port <= entry.get("endPort", entry["port"])


@pytest.mark.ci
@pytest.mark.parametrize(
    "seeds",
    [range(30), pytest.param(range(30, 200), marks=pytest.mark.release)],
    ids=["some", "more"],
)
def test_the_rules_agree_with_the_reference(seeds):
    outcomes = set()
    for seed in seeds:
        rng = Random(seed)
        policies, pods, namespaces = random_cluster(rng)
        reference, compiled = (
            Reference(policies, pods, namespaces),
            world(policies, pods.values(), namespaces),
        )
        stored = packet_rules.decode(
            packet_rules.encode(frontends.for_node(compiled.rules, [], []))
        )
        for ends in product([*pods, *OUTSIDE], [*pods, *OUTSIDE], PROTOCOLS, PORTS):
            call, wanted = Call(parse(ends[0]), parse(ends[1]), *ends[2:]), reference.allows(*ends)
            assert compiled.rules.allows(call) == stored.allows(call) == wanted, (seed, ends)
            if rng.random() < 0.1:
                assert explanations.verdicts(compiled, call, None)[0].allowed == wanted, (
                    seed,
                    ends,
                )
            outcomes.add(wanted)
    assert outcomes == {True, False}


def test_a_frontend_is_open_to_the_pods_that_may_call_one_of_its_endpoints():
    for seed in range(60):
        rng = Random(seed)
        policies, pods, namespaces = random_cluster(rng)
        reference, rules = (
            Reference(policies, pods, namespaces),
            world(policies, pods.values(), namespaces).rules,
        )
        services = {
            parse(f"10.44.0.{number}"): (
                rng.choice(PROTOCOLS),
                [
                    (one, rng.choice(PORTS))
                    for one in rng.sample([*pods, *OUTSIDE], rng.randint(1, 2))
                ],
            )
            for number in range(1, 6)
        }
        found = [
            Frontend(
                "", AddressSet.of([address]), protocol, 7, tuple((parse(a), p) for a, p in ends)
            )
            for address, (protocol, ends) in services.items()
        ]
        rules = frontends.for_node(rules, found, list(map(parse, pods)))
        for source, (address, (protocol, ends)) in product(pods, services.items()):
            wanted = any(reference.allows(source, host, protocol, port) for host, port in ends)
            entry = rules.frontend(Call(parse(source), address, protocol, 7))
            assert (parse(source) in entry.sources) == wanted, seed


def allows(compiled, source, destination):
    return compiled.rules.allows(Call(parse(source), parse(destination), "TCP", 80))


def test_nodes_may_call_an_isolated_pod_but_not_be_called_by_it():
    pods = [pod("a", podIP="10.44.65.2")]
    compiled = world([policy("deny", {}, ingress=[], egress=[])], pods, {"default": {}})
    for node in ("10.44.66.1", "10.44.253.1", "10.44.254.2", "127.0.0.1"):
        assert allows(compiled, node, "10.44.65.2")
        assert not allows(compiled, "10.44.65.2", node)


def test_an_address_that_no_known_pod_has_is_closed():
    compiled = world([policy("other", named("b"), ingress=[])], [pod("a", podIP="10.44.65.2")], {})
    assert not allows(compiled, "10.44.65.2", "10.44.65.3")
    assert not allows(compiled, "10.44.65.3", "10.44.65.2")
    assert not allows(compiled, "10.44.65.3", "192.0.2.1")


def test_a_namespace_whose_labels_are_not_known_yet_matches_no_selector():
    others = {"matchExpressions": [{"key": "untrusted", "operator": "DoesNotExist"}]}
    policies = [policy("a", {}, ingress=[{"from": [{"namespaceSelector": others}]}])]
    pods = [pod("a", podIP="10.44.65.2"), pod("b", podIP="10.44.65.3", namespace="new")]
    assert not allows(world(policies, pods, {}), "10.44.65.3", "10.44.65.2")
    assert allows(world(policies, pods, {"new": {}}), "10.44.65.3", "10.44.65.2")


def test_a_peer_that_cannot_be_parsed_allows_nothing_and_the_policy_still_isolates():
    policies = [
        policy("a", named("a"), ingress=[{"from": [{"ipBlock": {"cidr": "010.44.0.0/16"}}]}])
    ]
    pods = [pod("a", podIP="10.44.65.2"), pod("b", podIP="10.44.65.3")]
    assert not allows(world(policies, pods, {}), "10.44.65.3", "10.44.65.2")


def test_a_policy_beyond_its_namespaces_limit_allows_nothing_and_harms_no_other():
    many = [{"ports": [{"port": port} for port in range(1, ENTRIES_MAX + 2)]}]
    policies = [policy("large", {}, ingress=many), policy("small", {}, "other", ingress=[{}])]
    found = world(
        policies,
        [pod("a", podIP="10.44.64.2"), pod("b", podIP="10.44.64.3", namespace="other")],
        {},
    )
    a, b = parse("10.44.64.2"), parse("10.44.64.3")
    assert found.oversized == ["default/large"]
    assert [found.rules.allows(Call(*ends, "TCP", 80)) for ends in ((a, b), (b, a))] == [
        True,
        False,
    ]


def test_an_external_ip_does_not_decide_who_may_call_a_machine():
    claiming = frontends.read_service(service(cluster_ip="10.44.0.9", externalIPs=["192.0.2.1"]))
    found = list(frontends.frontends(TOPOLOGY, [claiming], {}, lambda _: True))
    assert any(parse("10.44.0.9") in one.addresses for one in found)
    assert not any(parse("192.0.2.1") in one.addresses for one in found)
