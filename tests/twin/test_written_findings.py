"""What written scenarios have found, with the results of the real programs."""

import pytest

from podling.kube.objects import conditions, meta, volumes
from tests.twin.objects import nodes
from tests.twin.scenarios import devices, endpoints, housekeeping, quotas, scheduling, stateful_sets
from tests.twin.scenarios.volumes import claim_of_an_in_tree_provisioner
from tests.twin.simulation import play
from tests.twin.steps import Scenario

pytestmark = pytest.mark.ci


def after(scenario, steps=None):
    """Return the stage after all steps of a scenario, or after its first ones."""
    [stage] = play(Scenario(scenario.name, lambda: scenario.steps()[:steps], nodes("a")))
    return stage


def test_a_device_selector_that_fails_is_an_error_of_the_scheduler():
    [pod] = after(devices.device_selector_fails).of("Pod")
    assert conditions.of(pod, "PodScheduled")["reason"] == "SchedulerError"
    assert conditions.of(pod, "PodScheduled")["message"].startswith('running "DynamicResources"')


def test_the_labels_of_a_namespace_wake_no_pod():
    stage = after(scheduling.affinity_by_namespace_selector, steps=3)
    assert [pod["status"]["phase"] for pod in stage.of("Pod")] == ["Running", "Pending"]


def test_a_claim_of_an_in_tree_provisioner_waits_for_its_csi_driver():
    [claim] = after(claim_of_an_in_tree_provisioner).of("PersistentVolumeClaim")
    assert meta.annotations(claim).get(volumes.STORAGE_PROVISIONER) == "ebs.csi.aws.com"


def test_violations_are_listed_in_the_order_of_their_limit_range():
    stage = after(quotas.limit_ranges_of_pods_and_claims)
    assert "[maximum cpu usage per Pod" in stage.answers[0]["message"]


@pytest.mark.parametrize(("steps", "used"), [(3, "2"), (4, "0")])
def test_only_a_new_type_frees_the_node_ports_of_a_service_at_once(steps, used):
    [quota] = after(quotas.service_drops_a_node_port, steps).of("ResourceQuota")
    assert quota["status"]["used"] == {"services.nodeports": used}


def test_a_resize_that_no_kubelet_has_reported_frees_no_quota():
    [quota] = after(quotas.quota_misses_a_shrunk_pending_pod).of("ResourceQuota")
    assert quota["status"]["used"] == {"cpu": "900"}


def test_the_deleted_claim_of_a_new_pod_is_not_replaced():
    assert not after(devices.generated_claim_is_deleted).of("ResourceClaim")


def test_a_slice_loses_its_annotations_with_its_last_endpoint():
    [one] = after(endpoints.slice_loses_all_its_endpoints).of("EndpointSlice")
    assert "note" not in meta.annotations(one)


@pytest.mark.parametrize(("steps", "rules"), [(1, 1), (3, 0)])
def test_a_role_that_selects_nothing_keeps_only_the_rules_of_its_author(steps, rules):
    [role] = after(housekeeping.cluster_role_selects_nothing, steps).of("ClusterRole")
    assert len(role.get("rules") or ()) == rules


@pytest.mark.parametrize(("steps", "is_kept"), [(2, True), (3, False)])
def test_a_foreign_condition_lasts_until_the_next_status(steps, is_kept):
    [one] = after(stateful_sets.stateful_set_with_a_foreign_condition, steps).of("StatefulSet")
    assert ("conditions" in one["status"]) == is_kept


def test_the_first_unchanged_scale_is_a_write():
    assert after(stateful_sets.stateful_set_is_woken_by_an_unchanged_scale).of("ControllerRevision")
