from dataclasses import replace

from podling.controlplane.scheduler.node_info import NodeFacts, node_facts
from tests.controlplane.scheduler.objects import a_node, a_pod, terminating


def test_a_node_without_allocatable_resources_offers_its_capacity():
    images = [{"names": ["a:1", "b:1"], "sizeBytes": 7}, {"names": ["c:1"]}, {"sizeBytes": 9}]
    node = {"metadata": {"name": "n1"}, "status": {"capacity": {"cpu": "2"}, "images": images}}
    sizes = {"a:1": 7, "b:1": 7, "c:1": 0}
    assert node_facts(node) == NodeFacts("n1", {}, (), False, {"cpu": 2 * 10**9}, sizes)
    node["status"]["allocatable"] = {"cpu": "1"}
    assert node_facts(node).allocatable == {"cpu": 10**9}


def test_the_usage_follows_each_change_and_ignores_names():
    node = a_node("other")
    assert node.usage == a_node().usage
    node.add(a_pod("other"))
    assert node.usage == a_node(running=[a_pod()]).usage != a_node().usage
    node.remove("default/other")
    assert node.usage == a_node().usage
    node.set_facts(replace(a_node(cpu="9").facts, name="other"))
    assert node.usage == a_node(cpu="9").usage != a_node().usage


def test_only_preempted_pods_of_lower_priority_are_the_victims_of_a_pod():
    node = a_node(running=[a_pod("stays"), terminating("leaves", priority=1)])
    assert [node.has_victims_of(a_pod(priority=each)) for each in (1, 2)] == [False, True]
