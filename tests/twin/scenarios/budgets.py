"""Scenarios of disruption budgets."""

from tests.twin.objects import budget, deployment, job, pod
from tests.twin.steps import create, evict, linger, scale, scenario, set_image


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
