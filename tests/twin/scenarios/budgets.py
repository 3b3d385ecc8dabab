"""Scenarios of disruption budgets."""

from tests.twin.objects import (
    budget,
    daemon_set,
    deployment,
    job,
    meta,
    owner,
    pod,
    stateful_set,
    thing,
)
from tests.twin.steps import (
    annotate,
    change,
    create,
    delete,
    evict,
    linger,
    relabel,
    scale,
    scenario,
    set_image,
    wait,
)


@scenario()
def budget_limits_evictions():
    yield create(pod("one"), pod("two"), pod("three"))
    yield create(budget(minAvailable=2))
    yield linger(), evict("one")
    yield evict("two"), evict("one")


@scenario()
def budget_during_a_rollout():
    yield create(deployment(3))
    yield create(budget(maxUnavailable="34%"))
    yield set_image("Deployment/web", "unready:2")
    yield scale("Deployment/web", 0)


@scenario()
def budget_over_bare_pods():
    yield create(budget(maxUnavailable=1))
    yield create(pod("one"))
    yield evict("one")
    yield create(budget("second", minAvailable=0, selector={}))
    yield evict("one")


@scenario()
def budget_over_a_job():
    yield create(job(parallelism=2))
    yield create(budget(maxUnavailable=1))
    yield evict("*")


@scenario()
def budget_over_a_custom_resource():
    parent = owner("Widget/web", "example.com/v1", controller=True)
    yield create(thing("Widget", spec={"replicas": 3}), meta(pod("one"), ownerReferences=[parent]))
    yield wait(30), create(budget(minAvailable="30%"))
    yield scale("Widget/web", 5)
    yield linger(), delete("Widget/web")
    yield linger(False)


@scenario()
def budget_over_a_daemon_set():
    yield create(daemon_set())
    yield create(budget(minAvailable=1))
    yield change("PodDisruptionBudget/web", minAvailable="50%")
    yield evict("*")


@scenario()
def budget_over_an_unknown_kind():
    parent = {"apiVersion": "nowhere.example.com/v1", "kind": "Nothing", "name": "web", "uid": "1"}
    yield create(meta(pod("one"), ownerReferences=[parent | {"controller": True}]))
    yield create(budget(maxUnavailable=1))


@scenario()
def budget_outlives_its_workload():
    yield create(stateful_set(1))
    yield create(budget(maxUnavailable="100%"))
    yield linger(), delete("StatefulSet/web")
    yield linger(False)


@scenario()
def budget_misses_a_relabelled_pod():
    yield create(pod("one"), pod("two"), pod("done", image="exit:0"))
    yield create(budget(minAvailable=1))
    yield relabel("Pod/one", app="other")
    yield evict("two")


@scenario()
def budgets_that_overlap():
    yield create(pod("one"))
    yield create(budget(minAvailable=0), budget("bare"), budget("blind", selector=None))
    yield annotate("Pod/one", {"note": "x"})


@scenario()
def budget_over_several_workloads():
    yield create(deployment(2), stateful_set(2, "unready:1"))
    yield create(budget(minAvailable="50%", unhealthyPodEvictionPolicy="AlwaysAllow"))
    yield scale("StatefulSet/web", 5)
    yield evict("web-0")
    yield delete("Deployment/web", "Orphan")
