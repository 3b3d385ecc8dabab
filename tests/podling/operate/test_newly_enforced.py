"""After an upgrade, the administrator is told once which stored objects begin to act."""

from dataclasses import replace

import pytest

from podling.cluster.clients.api_client import ProbeError
from podling.kube import kinds
from podling.operate import newly_enforced

HOOKS = kinds.MUTATING_WEBHOOK_CONFIGURATION


@pytest.fixture(autouse=True)
def objects(served):
    def add(kind, name, spec=None, **metadata):
        served.api.add(kind, {"metadata": {"name": name, **metadata}, "spec": spec or {}})

    for number in range(11):
        add(HOOKS, f"hook-{number:02}")
    add(kinds.VALIDATING_WEBHOOK_CONFIGURATION, "guard")
    add(kinds.NAMESPACE, "strict", labels={"pod-security.kubernetes.io/enforce": "restricted"})
    add(kinds.NETWORK_POLICY, "deny", namespace="shop")
    remote = {"metadata": {"name": "v1.far.example"}, "spec": {"service": {"name": "far"}}}
    local = {"metadata": {"name": "v1.apps"}, "spec": {}}
    served.front.answers[f"GET {kinds.API_SERVICE.path()}"] = 200, {"items": [remote, local]}


def lines(served, **settings):
    described = newly_enforced.describe(served.layout, replace(served.cluster, **settings))
    return [tuple(each.strip().split("; turn off with: podling up ")) for each in described[1:]]


def test_each_kind_is_named_with_the_flag_that_turns_it_off(served):
    hooks = ", ".join(f"hook-{number:02}" for number in range(10))
    disable = "--disable-admission-plugins="
    assert lines(served, disable="ingress") == [
        (f"mutating webhooks {hooks} and 1 more", f"{disable}MutatingAdmissionWebhook"),
        ("validating webhooks guard", f"{disable}ValidatingAdmissionWebhook"),
        ("Pod Security labels of the namespaces strict", f"{disable}PodSecurity"),
        ("APIServices v1.far.example", "--aggregation=false"),
        ("NetworkPolicies shop/deny", "--disable=ingress --disable=network-policy"),
    ]
    served.front.answers[f"GET {HOOKS.path()}"] = 503, b"no quorum"
    with pytest.raises(ProbeError):  # Otherwise the administrator would count as told.
        lines(served)


def test_what_is_off_or_was_told_before_is_left_out(served):
    off = {
        "disable_admission_plugins": "MutatingAdmissionWebhook,PodSecurity",
        "aggregation": False,
    }
    (only,) = lines(served, **off, enforces_network_policies=True)
    assert only[0] == "validating webhooks guard"
    assert len(lines(served, enforces_admission=True)) == 1
    nothing = replace(served.cluster, enforces_admission=True, disable="network-policy")
    assert newly_enforced.describe(served.layout, nothing) == []
    served.front.close()
    assert newly_enforced.describe(served.layout, newly_enforced.told(served.cluster)) == []
