from podling.controlplane.scheduler.plugins.taint_toleration import TaintToleration
from tests.controlplane.scheduler.objects import a_node, a_pod, points
from tests.twin.objects import taint


def test_soft_taints_are_avoided_unless_tolerated() -> None:
    soft = {"key": "k", "value": "v", "effect": "PreferNoSchedule"}
    nodes = (a_node("n1", taints=[soft]), a_node("n2"))
    assert points(TaintToleration(), a_pod(), *nodes) == [0, 100]
    tolerant = a_pod(tolerations=[{"key": "k", "operator": "Exists"}])
    assert points(TaintToleration(), tolerant, *nodes) is None


def test_each_untolerated_soft_taint_costs_the_same() -> None:
    soft = [taint("PreferNoSchedule", key) for key in "xy"]
    nodes = [a_node(str(count), taints=[taint("NoSchedule"), *soft[:count]]) for count in range(3)]
    assert points(TaintToleration(), a_pod(), *nodes) == [100, 50, 0]
    assert points(TaintToleration(), a_pod(), *nodes[1:]) == [50, 0]
