"""During a rollout, Services and NetworkPolicies work for both the old and the new pods."""

import pytest

from podling.deploy.checks import MAIN_PORT
from podling.deploy.model import Port, Service
from podling.deploy.rollouts import transitions
from podling.kube.objects import meta
from podling.kube.objects.service_annotations import ALIASES, HOST_PORTS
from tests.podling.deploy import made_projects


def web(*ports, **fields):
    ports = [Port(each, is_published=True) for each in ports]
    made = made_projects.objects(Service("web", "app", ports=ports, **fields))
    return {each["kind"]: each for each in made}


def between(old, new):
    return transitions.service(old["Service"], new["Service"], old["Deployment"], new["Deployment"])


@pytest.mark.parametrize(
    ("old", "new", "targets"),
    [
        ([80, 90], [81, 90], {80: MAIN_PORT, 81: MAIN_PORT, 90: 90}),
        ([80, 90], [80, 91], {80: 80, 90: 90, 91: 91}),
        ([80, 81], [81, 80], {80: 80, 81: 81}),
        ([80], [], {}),
    ],
)
def test_during_a_rollout_a_service_forwards_the_ports_of_both_the_old_and_the_new_release(
    old, new, targets
):
    spec = between(web(*old), web(*new))["spec"]
    assert {it["port"]: it.get("targetPort", it["port"]) for it in spec.get("ports", ())} == targets
    assert spec.get("clusterIP") == (None if targets else "None")
    assert spec["selector"] == web()["Service"]["spec"]["selector"]


def test_during_a_rollout_a_service_has_old_and_new_aliases_but_only_its_old_host_ports():
    old, new = web(80, aliases=["a", "b"]), web(80, aliases=["b", "c"])
    for each, ports in (old, "8080:80"), (new, "9090:80"):
        each["Service"]["metadata"]["annotations"][HOST_PORTS] = ports
    notes = meta.annotations(between(old, new))
    assert (notes[ALIASES], notes[HOST_PORTS]) == ("a,b,c", "8080:80")


@pytest.mark.parametrize("was_internal", [True, False])
def test_during_a_rollout_a_network_policy_allows_what_the_old_or_the_new_one_allows(was_internal):
    internal = {"egress": ["project"], "policyTypes": ["Ingress", "Egress"]}
    old = internal if was_internal else {"policyTypes": ["Ingress"]}
    both = transitions.policy(
        {"spec": old | {"ingress": ["a", "b"]}}, {"spec": internal | {"ingress": ["b", "c"]}}
    )
    assert both["spec"] == old | {"ingress": ["b", "c", "a"]}
