from podling.controlplane.scheduler.plugins.node_resources_fit import (
    NodeResourcesFit,
    most_allocated,
)
from podling.controlplane.scheduler.plugins.plugin import PodChange
from tests.controlplane.scheduler.objects import a_pod, a_profile


def test_a_plugin_replaces_only_the_one_of_its_name():
    before = a_profile()
    packing = NodeResourcesFit(most_allocated)
    [new] = [each for each in before.using(packing).plugins if each not in before.plugins]
    assert (new.plugin, new.weight, new.filters) == (packing, 1, True)


def test_one_of_the_plugins_that_rejected_a_pod_is_enough_to_wake_it():
    change = PodChange(a_pod("other"), None)
    assert a_profile().may_help(a_pod(), ["TaintToleration", "NodeResourcesFit"], change)
