"""What Prometheus' own parser reads from the kubelet's text."""

from dataclasses import replace

from prometheus_client.parser import text_string_to_metric_families

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.stats import prometheus_text
from tests.node.kubelet.registration.reports import MACHINE


def gauges(text):
    families = text_string_to_metric_families(text)
    return [sample[:3] for each in families if each.type == "gauge" for sample in each.samples]


def test_a_claim_appears_once_with_the_figures_that_it_has():
    full = {"availableBytes": 0, "capacityBytes": 1, "usedBytes": 2, "inodes": 3}
    full |= {"inodesFree": 4, "inodesUsed": 5, "pvcRef": {"namespace": "n", "name": "a"}}
    bare = {"inodesUsed": 9, "pvcRef": {"namespace": "n", "name": "b"}}
    names = "available_bytes capacity_bytes used_bytes inodes inodes_free inodes_used"
    a, b = ({"namespace": "n", "persistentvolumeclaim": name} for name in "ab")
    text = prometheus_text.kubelet("own", 2, {"running": 3, "exited": 4}, [full, full, bare])
    assert gauges(text) == [
        ("kubelet_node_name", {"node": "own"}, 1),
        ("kubelet_running_pods", {}, 2),
        ("kubelet_running_containers", {"container_state": "running"}, 3),
        ("kubelet_running_containers", {"container_state": "exited"}, 4),
        *((f"kubelet_volume_stats_{name}", a, n) for n, name in enumerate(names.split())),
        ("kubelet_volume_stats_inodes_used", b, 9),
    ]


def test_a_label_may_hold_any_text():
    labels = {"boot_id": '\\n"\n', "machine_id": "machine", "system_uuid": "machine"}
    assert gauges(prometheus_text.machine(replace(MACHINE, boot_id=labels["boot_id"]))) == [
        ("machine_cpu_cores", labels, 3),
        ("machine_memory_bytes", labels, 2**33),
    ]


def test_the_samples_of_all_pods_stand_under_one_heading():
    described = [cri.MetricDescriptor(name="a", help="Text.", label_keys=["k"])]
    pods = [cri.PodSandboxMetrics(metrics=[{"name": "a", "label_values": [v]}]) for v in "xy"]
    expected = '# HELP a Text.\n# TYPE a counter\na{k="x"} 0.0\na{k="y"} 0.0\n'
    assert prometheus_text.cadvisor(described, pods) == expected


def test_the_containers_of_every_pod_are_listed():
    used = {"cpu": {"usageCoreNanoSeconds": 0}, "memory": {"workingSetBytes": 0}}
    containers = [used | {"name": "c", "startTime": "1970-01-01T00:00:05Z"}]
    pods = [
        used | {"podRef": {"namespace": "n", "name": n}, "containers": containers} for n in "ab"
    ]
    assert gauges(prometheus_text.resource({"node": used, "pods": pods}, 1))[-3:-1] == [
        ("container_start_time_seconds", {"container": "c", "namespace": "n", "pod": name}, 5)
        for name in "ab"
    ]
