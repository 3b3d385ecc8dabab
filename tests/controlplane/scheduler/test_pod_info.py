from typing import Any

import pytest

from podling.controlplane.scheduler.pod_info import HostPort, pod_info
from podling.kube.objects import quantity
from podling.kube.objects.meta import Object
from tests.controlplane.scheduler.objects import a_pod, expression, mounts, pod
from tests.manifests import an_owner
from tests.twin.objects import preferred, required


def container(cpu: str, **more: str) -> Object:
    return {"name": "c", "resources": {"requests": {"cpu": cpu}}, **more}


def cpu(**spec: object) -> str:
    found = pod_info(pod() | {"spec": {"containers": [container("1")], **spec}})
    return str(quantity.Quantity(found.requests["cpu"]))


@pytest.mark.parametrize(
    ("spec", "amount"),
    [
        ({}, "1"),
        ({"containers": [container("1"), container("500m")]}, "1500m"),
        ({"initContainers": [container("3"), container("2")]}, "3"),
        ({"initContainers": [container("500m")]}, "1"),
        ({"initContainers": [container("1", restartPolicy="Always")]}, "2"),
        ({"initContainers": [container("1", restartPolicy="Always"), container("3")]}, "4"),
        ({"initContainers": [container("3"), container("1", restartPolicy="Always")]}, "3"),
        ({"resources": {"requests": {"cpu": "5"}}}, "5"),
        ({"overhead": {"cpu": "250m"}}, "1250m"),
    ],
)
def test_a_pod_is_promised_the_most_it_needs_at_any_time(
    spec: dict[str, object], amount: str
) -> None:
    assert cpu(**spec) == amount


def test_a_pod_that_is_shrinking_keeps_what_it_still_has() -> None:
    shrinking = pod(requests={"cpu": "1"})
    shrinking["status"]["containerStatuses"] = [container("2", name="main")]
    assert pod_info(shrinking).requests["cpu"] == quantity.parse("2").nanos


def test_containers_without_requests_are_taken_to_use_something() -> None:
    assert a_pod().assumed_cpu == quantity.parse("100m").nanos
    assert a_pod(requests={"cpu": "2"}).assumed_cpu == quantity.parse("2").nanos


@pytest.mark.parametrize(
    ("changes", "waits"),
    [
        ({}, True),
        ({"nodeName": "n1"}, False),
        ({"phase": "Succeeded"}, False),
    ],
)
def test_who_waits_for_a_node(changes: dict[str, Any], waits: bool) -> None:
    assert a_pod(**changes).waits is waits


def test_who_is_being_deleted_waits_for_no_node() -> None:
    deleted = pod()
    deleted["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert not pod_info(deleted).waits


def test_pods_of_one_owner_are_a_group() -> None:
    assert (
        a_pod("a", owner=an_owner("ReplicaSet", "x")).group
        == a_pod("b", owner=an_owner("ReplicaSet", "x"), labels={"a": "b"}).group
    )
    assert a_pod("a", labels={"app": "x"}).group is None


@pytest.mark.parametrize("labels", [{}, {"app": "x"}])
def test_a_pod_stays_in_its_group_when_it_gets_the_zone_of_its_node(labels: dict[str, str]) -> None:
    bound = a_pod(labels={**labels, "topology.kubernetes.io/zone": "a"})
    assert bound.group == a_pod(labels=labels).group


def test_nothing_has_changed_if_only_the_status_has() -> None:
    assert a_pod(phase="Pending") == a_pod(phase="Running")
    assert a_pod() != a_pod(labels={"a": "b"})


@pytest.mark.parametrize(
    ("one", "other", "clash"),
    [
        (("0.0.0.0", "TCP", 80), ("127.0.0.1", "TCP", 80), True),
        (("127.0.0.1", "TCP", 80), ("127.0.0.2", "TCP", 80), False),
        (("0.0.0.0", "TCP", 80), ("0.0.0.0", "UDP", 80), False),
        (("0.0.0.0", "TCP", 80), ("0.0.0.0", "TCP", 81), False),
    ],
)
def test_host_ports_clash_on_the_same_address_and_protocol(
    one: tuple[str, str, int], other: tuple[str, str, int], clash: bool
) -> None:
    assert HostPort(*one).clashes(HostPort(*other)) is clash
    assert HostPort(*other).clashes(HostPort(*one)) is clash


@pytest.mark.parametrize(
    ("version", "kind", "group"),
    [
        ("v1", "ReplicationController", "web"),
        ("apps/v1", "ReplicaSet", "web"),
        ("apps/v1", "StatefulSet", "web"),
        ("apps/v1", "DaemonSet", None),
        ("example.com/v1", "StatefulSet", None),
    ],
)
def test_only_the_replicas_of_three_kinds_are_spread_by_default(version, kind, group) -> None:
    assert a_pod(owner=an_owner(kind) | {"apiVersion": version}).group == group


def test_the_start_and_the_nomination_come_from_the_status_if_there_is_one() -> None:
    bare = pod_info({"metadata": {"name": "p"}, "spec": {"containers": [{}]}})
    assert (bare.started, bare.nominated_node, bare.node_name, bare.unreadable) == ("",) * 4
    assert (bare.priority, bare.namespace_labels, bare.images, bare.waits) == (0, {}, (), True)
    full = a_pod(status={"startTime": "then", "nominatedNodeName": "n1"})
    assert (full.started, full.nominated_node) == ("then", "n1")


def test_a_victim_is_marked_by_the_scheduler_and_being_deleted() -> None:
    mark = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
    assert a_pod(deleting=True, conditions=[mark]).preempted
    assert not a_pod(conditions=[mark]).preempted
    for other in ({"status": "False"}, {"reason": "EvictionByEvictionAPI"}, {"type": "Ready"}):
        assert not a_pod(deleting=True, conditions=[mark | other]).preempted


def test_pods_that_differ_only_in_name_are_alike_unless_they_have_claims_or_a_nomination() -> None:
    assert a_pod("a").signature == a_pod("b").signature != a_pod("b", priority=1).signature
    assert a_pod(volumes=mounts("data")).signature is None
    assert a_pod(resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}]).signature is None
    assert a_pod(status={"nominatedNodeName": "n1"}).signature is None


def test_each_container_without_a_request_counts_unless_the_pod_has_one() -> None:
    containers = [container("1"), container("0"), {"name": "x"}, {"name": "y"}]
    assert a_pod(containers=containers).assumed_cpu == quantity.parse("1200m").nanos
    whole = a_pod(containers=containers, resources={"requests": {"cpu": "2"}})
    assert whole.assumed_cpu == quantity.parse("2").nanos
    assert whole.assumed_memory == quantity.parse("800Mi").nanos


def test_the_port_of_a_registry_is_no_tag() -> None:
    found = a_pod(containers=[{"image": "host:5000/a/b"}, {"image": "host:5000/a/b:1"}])
    assert found.images == ("host:5000/a/b:latest", "host:5000/a/b:1")


def test_a_selector_that_cannot_be_parsed_is_noticed_wherever_it_is() -> None:
    bad = {"topologyKey": "zone", "labelSelector": {"matchExpressions": [expression("a", "In")]}}
    pods = [a_pod(topologySpreadConstraints=[{}, bad])]
    for rule in ("podAffinity", "podAntiAffinity"):
        pods.append(a_pod(affinity=required(rule, [{}, bad])))
        pods.append(a_pod(affinity=preferred(rule, {}, {"weight": 1, "podAffinityTerm": bad})))
    assert ["values set can't be empty" in each.unreadable for each in pods] == [True] * 5


def test_pods_of_one_namespace_share_the_terms_of_an_equal_affinity() -> None:
    def read(namespace: str, app: str) -> Any:
        term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": app}}}
        apart = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
        made = pod(affinity={"podAntiAffinity": apart})
        return pod_info(made | {"metadata": made["metadata"] | {"namespace": namespace}})

    first = read("one", "web")
    assert read("one", "web").affinity is first.affinity
    assert read("one", "db").affinity != first.affinity
    assert read("two", "web").affinity.apart[0].namespaces == {"two"}
