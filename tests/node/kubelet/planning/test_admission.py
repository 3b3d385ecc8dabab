"""Which pods a node takes, and what is said of those that it does not."""

from typing import Any

import pytest

from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import admission, sysctls
from tests.node.kubelet.builders import container_spec, pod


def node(*taints: Object, **allocatable: str) -> Object:
    return {
        "metadata": {"name": "node-1", "labels": {"zone": "a", "cores": "4"}},
        "spec": {"taints": list(taints)},
        "status": {"allocatable": {"cpu": "1", "memory": "1Gi", "pods": "2", **allocatable}},
    }


def requesting(**requests: str) -> Object:
    return container_spec(resources={"requests": requests})


def with_port(number: int, **more: str) -> Object:
    return pod(ports=[{"containerPort": 80, "hostPort": number, **more}])


def wanting(key: str, operator: str, *values: str, of: str = "matchExpressions") -> Object:
    term = {of: [{"key": key, "operator": operator, "values": list(values)}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return pod(affinity={"nodeAffinity": required})


FULL = "Node didn't have enough resource: "
AFFINITY = "Predicate NodeAffinity failed: node(s) didn't match Pod's node affinity/selector"
PORTS = "Predicate NodePorts failed: node(s) didn't have free ports for the requested pod ports"
TAINTS = "Predicate TaintToleration failed: node(s) had taints that the pod didn't tolerate"
OTHER_NODE = "Predicate NodeName failed: node(s) didn't match the requested node name"


def reserved(others: list[Object]) -> admission.Reservations:
    found = admission.Reservations()
    for number, other in enumerate(others):
        found.add({**other, "metadata": {"uid": str(number)}})
    return found


@pytest.mark.parametrize(
    ("wanted", "others", "reason", "message"),
    [
        (pod(container=requesting(cpu="600m")), [pod(container=requesting(cpu="500m"))], "OutOfcpu",
         FULL + "cpu, requested: 600, used: 500, capacity: 1000"),
        (pod(container=requesting(memory="2Gi")), [], "OutOfmemory",
         FULL + "memory, requested: 2147483648, used: 0, capacity: 1073741824"),
        (pod(container={"resources": {"limits": {"cpu": "2"}}}), [], "OutOfcpu",
         FULL + "cpu, requested: 2000, used: 0, capacity: 1000"),
        (pod(initContainers=[requesting(cpu="2")]), [], "OutOfcpu",
         FULL + "cpu, requested: 2000, used: 0, capacity: 1000"),
        (pod(), [pod(), pod()], "OutOfpods", FULL + "pods, requested: 1, used: 2, capacity: 2"),
        (pod(nodeSelector={"zone": "b"}), [], "NodeAffinity", AFFINITY),
        (wanting("zone", "NotIn", "a"), [], "NodeAffinity", AFFINITY),
        (wanting("cores", "Gt", "many"), [], "NodeAffinity", AFFINITY),
        (wanting("metadata.name", "In", "node-2", of="matchFields"), [], "NodeAffinity", AFFINITY),
        (pod(nodeName="node-2"), [], "NodeName", OTHER_NODE),
        (with_port(80), [with_port(80)], "NodePorts", PORTS),
        (with_port(80, hostIP="127.0.0.1"), [with_port(80)], "NodePorts", PORTS),
        (pod(os={"name": "windows"}), [], "PodOSNotSupported",
         "Failed to admit pod as the OS field doesn't match node OS"),
    ],
)  # fmt: skip
def test_a_pod_that_does_not_fit_is_refused_in_the_words_of_the_upstream_kubelet(
    wanted: Object, others: list[Object], reason: str, message: str
) -> None:
    assert admission.check(wanted, node(), reserved(others)) == admission.Rejection(reason, message)


@pytest.mark.parametrize(
    ("wanted", "others"),
    [
        (pod(container=requesting(cpu="500m")), [pod(container=requesting(cpu="500m"))]),
        (pod(container=requesting(**{"example.com/gpu": "1"})), []),
        (pod(container=requesting(cpu="500m"), initContainers=[requesting(cpu="1")]), []),
        (pod(nodeSelector={"zone": "a"}), []),
        (wanting("cores", "Gt", "3"), []),
        (wanting("metadata.name", "In", "node-1", of="matchFields"), []),
        (with_port(80), [with_port(81)]),
        (with_port(80), [with_port(80, protocol="UDP")]),
        (with_port(80, hostIP="127.0.0.1"), [with_port(80, hostIP="127.0.0.2")]),
    ],
)
def test_a_pod_that_fits_is_taken(wanted: Object, others: list[Object]) -> None:
    assert admission.check(wanted, node(), reserved(others)) is None


@pytest.mark.parametrize(
    ("effect", "tolerations", "taken"),
    [
        ("NoSchedule", [], True),
        ("NoExecute", [], False),
        ("NoExecute", [{"operator": "Exists"}], True),
        ("NoExecute", [{"key": "gone", "value": "yes", "effect": "NoExecute"}], True),
        ("NoExecute", [{"key": "gone", "value": "no"}], False),
        ("NoExecute", [{"key": "gone", "operator": "Exists", "effect": "NoSchedule"}], False),
    ],
)
def test_only_taints_that_would_evict_the_pod_keep_it_out(
    effect: str, tolerations: list[dict[str, Any]], taken: bool
) -> None:
    tainted = node({"key": "gone", "value": "yes", "effect": effect})
    found = admission.check(pod(tolerations=tolerations), tainted, reserved([]))
    assert found == (None if taken else admission.Rejection("TaintToleration", TAINTS))


def test_one_fault_among_several_resources_ports_or_taints_is_enough() -> None:
    greedy = pod(container=requesting(**{"example.com/gpu": "1", "cpu": "1001m"}))
    assert admission.check(greedy, node(), reserved([])).reason == "OutOfcpu"
    bound = with_port(80, hostIP="192.0.2.1")
    for wanted in (bound, with_port(80)):
        assert (
            admission.check(wanted, node(pods="9"), reserved([with_port(81), bound])).message
            == PORTS
        )
    tainted = node(*({"key": key, "effect": "NoExecute"} for key in "ab"))
    assert admission.check(pod(tolerations=[{"key": "a"}]), tainted, reserved([])).message == TAINTS


def test_the_documented_safe_sysctls_need_no_permission() -> None:
    network = """ip_local_port_range tcp_syncookies ping_group_range ip_unprivileged_port_start
        ip_local_reserved_ports tcp_keepalive_time tcp_fin_timeout tcp_keepalive_intvl
        tcp_keepalive_probes tcp_rmem tcp_wmem"""
    names = [
        "kernel.shm_rmid_forced",
        *(f"net.ipv4.{each}" for each in network.split()),
        "net.other",
    ]
    wanted = pod(securityContext={"sysctls": [{"name": name, "value": "1"} for name in names]})
    assert sysctls.forbidden(wanted, ()) == 'forbidden sysctl: "net.other" not allowlisted'
