"""What `podling network explain` prints."""

import pytest

from podling.cluster.errors import LauncherError
from podling.operate.network_explain import Snapshot
from podling.proxy.routes import entrances
from tests.proxy.policy.objects import TOPOLOGY, named, pod, policy

SYSTEM = {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}
DNS = {"namespaceSelector": SYSTEM, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}
ENTRANCE = entrances.service("kube-system", "entrance", [80], {})


def service(name, address, namespace="default", port=80, protocol="TCP"):
    spec = {"clusterIP": address, "ports": [{"name": "main", "port": port, "protocol": protocol}]}
    return {"kind": "Service", "metadata": {"namespace": namespace, "name": name}, "spec": spec}


OBJECTS = [
    {"kind": "Namespace", "metadata": {"name": "default"}},
    {"kind": "Namespace", "metadata": {"name": "kube-system", "labels": SYSTEM["matchLabels"]}},
    pod("web", podIP="10.44.65.2"),
    pod(
        "db", podIP="10.44.65.3", ports=[{"name": "sql", "containerPort": 5432, "protocol": "TCP"}]
    ),
    pod("agent", podIP="10.44.254.1", hostNetwork=True),
    pod("pending", podIP=""),
    service("store", "10.44.0.20"),
    service("empty", "10.44.0.21"),
    service("kube-dns", "10.44.0.10", "kube-system", 53, "UDP"),
    ENTRANCE | {"spec": ENTRANCE["spec"] | {"clusterIP": "10.44.0.30"}},
    {
        "kind": "EndpointSlice",
        "metadata": {
            "namespace": "default",
            "name": "s",
            "labels": {"kubernetes.io/service-name": "store"},
        },
        "ports": [{"name": "main", "port": 5432}],
        "endpoints": [{"addresses": ["10.44.65.3"]}],
    },
    policy("deny", {}, ingress=[], egress=[]),
    policy(
        "db", named("db"), ingress=[{"from": [{"podSelector": {}}], "ports": [{"port": "sql"}]}]
    ),
    policy(
        "web",
        named("web"),
        ingress=[{"from": [{"namespaceSelector": SYSTEM}]}],
        egress=[
            {"to": [DNS], "ports": [{"port": 53, "protocol": "UDP"}]},
            {"to": [{"podSelector": {}}]},
        ],
    ),
]


def explain(source, destination, protocol="TCP"):
    snapshot = Snapshot(TOPOLOGY, lambda kind: [one for one in OBJECTS if one["kind"] == kind.kind])
    return snapshot.explain(source, destination, protocol, "default")


def test_an_allowed_call_names_the_rule_of_each_end():
    assert explain("web", "store:main").lines() == [
        "allowed: TCP from pod default/web to pod default/db port 5432 through the Service "
        "default/store",
        "  egress:  spec.egress[1] of default/web allows it",
        "  ingress: spec.ingress[0] of default/db allows it",
    ]


def test_a_denied_call_names_the_policies_that_isolate():
    (endpoint,) = explain("default/web", "db:22").to_json()["endpoints"]
    assert (endpoint["allowed"], endpoint["egress"]["allowed"]) == (False, True)
    assert endpoint["ingress"]["reason"] == (
        "pod default/db is isolated for ingress by default/db, default/deny, and no rule allows it"
    )


@pytest.mark.parametrize(
    ("source", "destination", "protocol", "allowed"),
    [
        ("web", "db:sql", "TCP", True),
        ("web", "10.44.0.20:80", "TCP", True),
        ("web", "svc/kube-system/kube-dns:53", "UDP", True),
        ("web", "10.44.254.2:53", "UDP", True),
        ("web", "10.44.254.2:53", "TCP", False),
        ("db", "10.44.254.2:53", "UDP", False),
        ("web", "kube-system/entrance:80", "TCP", False),
        ("kube-system/podling-ingress", "web:8080", "TCP", True),
        ("kube-system/podling-ingress", "db:5432", "TCP", False),
        ("agent", "db:22", "TCP", True),
        ("192.0.2.1", "db:5432", "TCP", False),
        ("web", "[2001:db8::1]:443", "TCP", False),
        ("web", "empty:80", "TCP", False),
    ],
)
def test_both_ends_can_be_named_in_several_ways(source, destination, protocol, allowed):
    found = explain(source, destination, protocol)
    assert found.allowed == allowed, found.lines()


@pytest.mark.parametrize(
    ("source", "destination", "text"),
    [
        ("nobody", "db:80", "there is no pod default/nobody"),
        ("web", "nobody:80", "there is no pod or Service default/nobody"),
        ("web", "db", "has no port"),
        ("web", "db:http", "no TCP port named 'http'"),
        ("web", "db:70000", "not a valid port"),
        ("pending", "db:80", "has no address"),
    ],
)
def test_what_stands_for_nothing_is_an_error(source, destination, text):
    with pytest.raises(LauncherError, match=text):
        explain(source, destination)


def test_a_workload_stands_for_one_of_its_pods():
    web, db = pod("web-5d9-x", podIP="10.44.65.8"), pod("db-0", podIP="10.44.65.9")
    web["metadata"]["labels"]["pod-template-hash"] = "5d9"
    web["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": "web-5d9"}]
    db["metadata"]["ownerReferences"] = [{"kind": "StatefulSet", "name": "db"}]
    objects = [OBJECTS[0], web, db]
    snapshot = Snapshot(TOPOLOGY, lambda kind: [one for one in objects if one["kind"] == kind.kind])
    for source in ("deploy/web", "deployment.apps/default/web", "rs/web-5d9", "pods/web-5d9-x"):
        line, *_ = snapshot.explain(source, "sts/db:80", "TCP", "default").lines()
        assert line == "allowed: TCP from pod default/web-5d9-x to pod default/db-0 port 80"
    with pytest.raises(LauncherError, match="there is no Deployment default/db with a pod"):
        snapshot.explain("deploy/db", "sts/db:80", "TCP", "default")
