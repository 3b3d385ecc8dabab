"""Ingress, NetworkPolicy, Endpoints, IPAddress and ServiceCIDR.

The cases are those of kube-apiserver's own tables.
"""

import copy

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES, StrategyConfig, build_strategies
from podling.kube import kinds
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    created,
    refusals,
    status_refusals,
    update_refusals,
)

BACKEND = {"service": {"name": "web", "port": {"number": 80}}}
RULE = {
    "host": "foo.bar.com",
    "http": {"paths": [{"path": "/foo", "pathType": "Prefix", "backend": copy.deepcopy(BACKEND)}]},
}
PEER = {"ipBlock": {"cidr": "192.168.0.0/16", "except": ["192.168.3.0/24"]}}
PARENT = {"group": "", "resource": "services", "name": "web", "namespace": "default"}

VALID: dict[Kind, Changes] = {
    kinds.INGRESS: {"spec": {"defaultBackend": BACKEND, "rules": [RULE]}},
    kinds.INGRESS_CLASS: {"spec": {"controller": "foo.co/bar"}},
    kinds.NETWORK_POLICY: {
        "spec": {
            "podSelector": {"matchLabels": {"a": "b"}},
            "ingress": [{"from": [PEER], "ports": [{"port": 80, "endPort": 90}]}],
        }
    },
    kinds.ENDPOINTS: {"subsets": [{"addresses": [{"ip": "10.10.1.1"}], "ports": [{"port": 8675}]}]},
    kinds.IP_ADDRESS: {"metadata.name": "192.168.1.1", "spec": {"parentRef": PARENT}},
    kinds.SERVICE_CIDR: {"spec": {"cidrs": ["192.168.0.0/24"]}},
}

PATH = "spec.rules.0.http.paths.0"
PORT = "spec.ingress.0.ports.0"


@pytest.mark.parametrize("kind", VALID, ids=str)
def test_what_is_valid_is_accepted_as_it_is_and_again(kind: Kind) -> None:
    assert refusals(kind, VALID[kind]) == []
    assert update_refusals(kind, {"metadata.labels": {"changed": "yes"}}, VALID[kind]) == []


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (
            kinds.INGRESS,
            {"spec": {}},
            "spec: Invalid value: null: either `defaultBackend` or `rules` must be specified",
        ),
        (
            kinds.INGRESS,
            {f"{PATH}.path": "foo"},
            'path: Invalid value: "foo": must be an absolute path',
        ),
        (kinds.INGRESS, {f"{PATH}.path": "/a//b"}, "must not contain '//'"),
        (kinds.INGRESS, {f"{PATH}.path": "/a/.."}, "cannot end with '/..'"),
        (kinds.INGRESS, {f"{PATH}.pathType": None}, "Required value: pathType must be specified"),
        (
            kinds.INGRESS,
            {f"{PATH}.pathType": "Other"},
            'spec.rules[0].http.paths[0].pathType: Unsupported value: "Other": supported values: '
            '"Exact", "ImplementationSpecific", "Prefix"',
        ),
        (
            kinds.INGRESS,
            {"spec.rules.0.http.paths": []},
            "spec.rules[0].http.paths: Required value",
        ),
        (kinds.INGRESS, {"spec.rules.0.host": "foobar:80"}, "a lowercase RFC 1123 subdomain must"),
        (
            kinds.INGRESS,
            {"spec.rules.0.host": "127.0.0.1"},
            "must be a DNS name, not an IP address",
        ),
        (kinds.INGRESS, {"spec.rules.0.host": "foo.*.com"}, "a wildcard DNS-1123 subdomain must"),
        (kinds.INGRESS, {"spec.defaultBackend": {}}, "resource or service backend is required"),
        (
            kinds.INGRESS,
            {"spec.defaultBackend.service.port": {}},
            "spec.defaultBackend: Required value: port name or number is required",
        ),
        (
            kinds.INGRESS,
            {"spec.defaultBackend.service.port.name": "http"},
            "cannot set both port name & port number",
        ),
        (
            kinds.INGRESS,
            {"spec.defaultBackend.resource": {"kind": "k", "name": "n"}},
            "cannot set both resource and service backends",
        ),
        (kinds.INGRESS, {"spec.tls": [{"hosts": ["a_b"]}]}, "spec.tls[0].hosts[0]: Invalid value"),
        (
            kinds.INGRESS,
            {
                "spec.ingressClassName": "one",
                "metadata.annotations": {"kubernetes.io/ingress.class": "two"},
            },
            "must match `ingressClassName` when both are specified",
        ),
        (kinds.INGRESS_CLASS, {"spec.controller": ""}, "spec.controller: Required value"),
        (kinds.INGRESS_CLASS, {"spec.controller": "foo.co"}, "must be a domain-prefixed path"),
        (
            kinds.INGRESS_CLASS,
            {"spec.controller": f"foo.co/{'a' * 250}"},
            "Too long: may not be more than 250 bytes",
        ),
        (
            kinds.INGRESS_CLASS,
            {"spec.parameters": {"kind": "k", "name": "n", "namespace": "default"}},
            "`parameters.scope` is set to 'Cluster'",
        ),
        (
            kinds.INGRESS_CLASS,
            {"spec.parameters": {"kind": "k", "name": "n", "scope": "Namespace"}},
            "spec.parameters.namespace: Required value: `parameters.scope` is set to 'Namespace'",
        ),
        (kinds.NETWORK_POLICY, {f"{PORT}.endPort": 70}, "must be greater than or equal to `port`"),
        (kinds.NETWORK_POLICY, {f"{PORT}.port": "http"}, "when `port` is non-numeric"),
        (kinds.NETWORK_POLICY, {f"{PORT}.port": None}, "when `port` is not specified"),
        (
            kinds.NETWORK_POLICY,
            {f"{PORT}.protocol": "ICMP"},
            'spec.ingress[0].ports[0].protocol: Unsupported value: "ICMP": supported values: '
            '"TCP", "UDP", "SCTP"',
        ),
        (kinds.NETWORK_POLICY, {"spec.ingress.0.from.0": {}}, "must specify a peer"),
        (
            kinds.NETWORK_POLICY,
            {"spec.ingress.0.from.0.podSelector": {}},
            "may not specify both ipBlock and another peer",
        ),
        (
            kinds.NETWORK_POLICY,
            {"spec.ingress.0.from.0.ipBlock.except": ["10.0.0.0/8"]},
            "must be a strict subset of `cidr`",
        ),
        (
            kinds.NETWORK_POLICY,
            {"spec.ingress.0.from.0.ipBlock": {"cidr": "192.168.5.6/16"}},
            "must not have bits set beyond the prefix length",
        ),
        (kinds.ENDPOINTS, {"subsets.0.addresses": []}, "must specify `addresses` or `notReady"),
        (kinds.ENDPOINTS, {"subsets.0.addresses.0.ip": "169.254.0.1"}, "link-local range"),
        (kinds.ENDPOINTS, {"subsets.0.addresses.0.ip": "010.0.0.1"}, "must not have leading 0s"),
        (
            kinds.ENDPOINTS,
            {"subsets.0.addresses.0.ip": "[2001::1]"},
            "must be a valid IP address",
        ),
        (kinds.ENDPOINTS, {"subsets.0.ports.0.port": 66000}, "must be between 1 and 65535"),
        (
            kinds.ENDPOINTS,
            {"subsets.0.ports.0.protocol": "no"},
            "subsets[0].ports[0].protocol: Uns",
        ),
        (kinds.IP_ADDRESS, {"spec": {}}, "spec.parentRef: Required value"),
        (kinds.IP_ADDRESS, {"spec.parentRef.resource": ""}, "spec.parentRef.resource: Required"),
        (
            kinds.IP_ADDRESS,
            {"metadata.name": "2001:0db8::1"},
            'must be in canonical form ("2001:db8::1")',
        ),
        (kinds.SERVICE_CIDR, {"spec.cidrs": []}, "at least one CIDR required"),
        (kinds.SERVICE_CIDR, {"spec.cidrs": ["192.168.0.1/24"]}, "must not have bits set beyond"),
        (
            kinds.SERVICE_CIDR,
            {"spec.cidrs": ["192.168.0.0/24", "10.0.0.0/24"]},
            "may specify no more than one IP for each IP family",
        ),
    ],
)
def test_mistakes_are_named_with_their_path(kind: Kind, changes: Changes, expected: str) -> None:
    [found] = refusals(kind, {**VALID[kind], **changes})
    assert expected in found


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (kinds.INGRESS_CLASS, {"spec.controller": "foo.co/other"}, "spec.controller"),
        (kinds.IP_ADDRESS, {"spec.parentRef.name": "other"}, "spec.parentRef"),
        (kinds.SERVICE_CIDR, {"spec.cidrs": ["10.0.0.0/24"]}, "spec.cidrs[0]"),
        (kinds.SERVICE_CIDR, {"spec.cidrs": ["192.168.0.0/24", "2001:db8::/64"]}, None),
    ],
)
def test_what_never_changes(kind: Kind, changes: Changes, expected: str | None) -> None:
    found = update_refusals(kind, changes, VALID[kind])
    if expected is None:
        assert found == []
    else:
        assert [text for text in found if text.startswith(f"{expected}: Invalid value")]
        assert found[0].endswith("field is immutable")


def test_a_policy_concerns_the_directions_it_has_rules_for() -> None:
    policy = created(kinds.NETWORK_POLICY, {"spec": {"egress": [{}]}})
    assert policy["spec"]["policyTypes"] == ["Ingress", "Egress"]
    assert created(kinds.NETWORK_POLICY, VALID[kinds.NETWORK_POLICY])["spec"]["ingress"][0][
        "ports"
    ] == [{"port": 80, "endPort": 90, "protocol": "TCP"}]


def test_the_status_of_an_ingress_names_hosts_and_addresses() -> None:
    status = {"loadBalancer": {"ingress": [{"ip": "a"}, {"hostname": "10.0.0.1"}]}}
    bad_address, bad_host = status_refusals(kinds.INGRESS, status)
    assert bad_address.startswith("status.loadBalancer.ingress[0].ip: Invalid value")
    assert bad_host.endswith("must be a DNS name, not an IP address")


def test_loopback_endpoints_are_for_the_loopback_network_alone() -> None:
    changes = {**VALID[kinds.ENDPOINTS], "subsets.0.addresses.0.ip": "127.0.0.5"}
    assert refusals(kinds.ENDPOINTS, changes) == []
    strict = build_strategies(StrategyConfig(allow_loopback_endpoints=False))[kinds.ENDPOINTS]
    [error] = strict.validate(created(kinds.ENDPOINTS, changes))
    assert "loopback range" in error.message


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (
            kinds.INGRESS,
            {"metadata.annotations": {"kubernetes.io/ingress.class": "nginx"}},
            "is deprecated, please use 'spec.ingressClassName' instead",
        ),
        (
            kinds.NETWORK_POLICY,
            {"spec.ingress.0.from.0.ipBlock": {"cidr": "2001:DB8::/64"}},
            "spec.ingress[0].from[0].ipBlock.cidr: IPv6 CIDR value",
        ),
        (
            kinds.ENDPOINTS,
            {"subsets.0.addresses.0.ip": "2001:DB8::1"},
            'subsets[0].addresses[0].ip: IPv6 address "2001:DB8::1" should be in RFC 5952',
        ),
    ],
)
def test_what_is_accepted_with_a_warning(kind: Kind, changes: Changes, expected: str) -> None:
    assert refusals(kind, {**VALID[kind], **changes}) == []
    [warning] = STRATEGIES[kind].warnings(created(kind, {**VALID[kind], **changes}))
    assert expected in warning


def test_an_ingress_that_has_a_class_may_be_annotated_with_another() -> None:
    """Its class may be the default one, which its manifest knows nothing of."""
    annotated = {"metadata.annotations": {"kubernetes.io/ingress.class": "two"}}
    assert update_refusals(kinds.INGRESS, annotated, {"spec.ingressClassName": "one"}) == []
