import pytest

from tests.podling.diagnosis.cluster_picture import ago
from tests.podling.diagnosis.network.shop import app, found, ingress, patched, service


@pytest.mark.parametrize(
    "selector",
    [
        {"app": "fornt"},
        {"ap": "front"},
        {"app": "front-app"},
        {"app": "front", "tier": "web"},
        {"run": "x"},
    ],
)
def test_a_selector_that_misses_gets_the_nearest_labels(selector):
    (finding,) = found(app("front"), app("db"), service("db"), service("front", selector=selector))
    assert finding.summary.endswith("matches no pod. The pods of deployment/front have app=front.")
    assert patched(finding) == {"/spec/selector": {"app": "front"}}
    assert finding.is_outage


def test_of_two_workloads_that_fit_equally_well_neither_is_offered():
    tied = [app(name, labels={"app": "front", "tier": name}) for name in ("blue", "green")]
    mistyped = service("front", selector={"app": "fornt"})
    (finding,) = found(*tied, mistyped, ingress("front"))
    assert finding.remedy.startswith("Create its pods")
    assert "deployment/blue" in found(tied[0], mistyped)[0].summary


def test_pods_in_another_namespace_are_named_unless_they_have_their_own_service():
    objects = app("front", namespace="default"), service("front")
    assert "The pods of default/front" in found(*objects)[0].summary
    assert not found(*objects, service("front", namespace="default"))


def test_a_service_without_a_likely_workload_is_a_finding_only_behind_an_ingress():
    assert not found(app("db"), service("front"))
    assert "--show-labels" in found(app("db"), service("front"), ingress("front"))[0].remedy


@pytest.mark.parametrize("state", [{"pods": 0}, {"ready": False}])
def test_a_template_that_matches_is_enough(state):
    assert not found(app("front", **state), app("fornt"), service("front"), ingress("front"))


def test_a_new_service_may_still_get_its_pods():
    assert not found(app("fornt"), service("front", age=5))


@pytest.mark.parametrize("extra", [{"version": "v2"}, {"track": "canary"}, {"app": "front-canary"}])
def test_a_service_for_a_later_release_is_no_finding(extra):
    running = app("front", labels={"app": "front", "version": "v1"})
    assert not found(running, service("front"), service("next", selector={"app": "front"} | extra))


def test_an_operators_service_is_its_own_business():
    owned = service("front")
    owned["metadata"]["ownerReferences"] = [{"kind": "Shop", "name": "shop", "uid": "1"}]
    assert not found(app("fornt"), owned)


@pytest.mark.parametrize(
    "later", [{"active": "true"}, {"statefulset.kubernetes.io/pod-name": "db-1"}]
)
def test_a_label_that_pods_get_later_is_awaited(later):
    leader = service("leader", selector={"app": "db"} | later)
    assert not found(app("db", ready=False), leader, ingress("leader"))


def test_a_common_first_word_does_not_make_a_workload_likely():
    assert not found(app("nfs-client"), service("nfs-server"))


def test_a_service_for_one_pod_of_a_stateful_set_may_outlast_it():
    one = service("db-1", selector={"statefulset.kubernetes.io/pod-name": "db-1"})
    assert not found(app("db", kind="StatefulSet"), one, ingress("db-1"))


def test_another_part_of_the_same_project_is_not_offered_if_it_has_its_own_service():
    db = {"name": "db", "project": "shop"}
    web = service("web", selector=db | {"name": "web"})
    (finding,) = found(app("db", labels=db), service("db", selector=db), web, ingress("web"))
    assert finding.remedy.startswith("Create its pods")


@pytest.mark.parametrize(("renewed", "is_found"), [(2, False), (600, True), (None, True)])
def test_a_service_may_wait_for_its_deployment_while_its_deploy_runs(renewed, is_found):
    waiting = service("front")
    waiting["metadata"]["labels"] = {"app.kubernetes.io/managed-by": "podling-deploy"}
    lease = {"/shop/leases/podling-deploy": {"spec": {"renewTime": ago(renewed or 0)}}}
    assert bool(found(waiting, ingress("front"), answers=lease if renewed else {})) == is_found
