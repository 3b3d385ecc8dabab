"""The defaults of a pod that depend on its other fields."""

import pytest

from podling.kube.objects import pod_defaults
from tests.manifests import pod

DIGEST = "@sha256:" + "a" * 64


def defaulted(*containers, **fields):
    made = pod("p", *containers, **fields)
    pod_defaults.default_pod(made)
    pod_defaults.default_pod_level_resources(made["spec"])
    return made


@pytest.mark.parametrize(
    ("image", "policy"),
    [
        ("web", "Always"),
        ("registry.test:5000/team/web", "Always"),
        ("web:latest" + DIGEST, "Always"),
        ("web:1", "IfNotPresent"),
        ("web" + DIGEST, "IfNotPresent"),
        ("a" * 64, "IfNotPresent"),
    ],
)
def test_only_the_tag_latest_is_pulled_every_time(image, policy):
    spec = defaulted(image=image, volumes=[{"name": "v", "image": {"reference": image}}])["spec"]
    assert spec["containers"][0]["imagePullPolicy"] == policy
    assert spec["volumes"][0]["image"]["pullPolicy"] == policy


@pytest.mark.parametrize(("given", "kept"), [(None, 30), (0, 0), (-5, 1)])
def test_a_grace_period_of_zero_stays_and_a_negative_one_becomes_a_second(given, kept):
    spec = defaulted(terminationGracePeriodSeconds=given)["spec"]
    assert spec["terminationGracePeriodSeconds"] == kept


@pytest.mark.parametrize(("on_host", "host_port"), [(True, 80), (False, None)])
def test_a_port_is_a_host_port_on_the_network_of_the_host(on_host, host_port):
    spec = defaulted(hostNetwork=on_host, ports=[{"containerPort": 80}])["spec"]
    assert spec["containers"][0]["ports"][0].get("hostPort") == host_port


@pytest.mark.parametrize(
    "status",
    [
        {"podIP": "10.0.0.1"},
        {"podIPs": [{"ip": "10.0.0.1"}]},
        {"podIP": "10.0.0.1", "podIPs": [{"ip": "10.0.0.2"}]},
    ],
)
def test_old_and_new_clients_see_the_same_address(status):
    assert defaulted(status=status)["status"] == {
        "podIP": "10.0.0.1",
        "podIPs": [{"ip": "10.0.0.1"}],
    }


def test_the_pod_gets_a_limit_only_for_a_resource_that_every_container_limits():
    one = {"name": "a", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}
    other = {"name": "b", "resources": {"limits": {"cpu": "2"}}}
    spec = defaulted(one, other, resources={"requests": {"cpu": "4"}})["spec"]
    assert spec["resources"] == {"requests": {"cpu": "4", "memory": "1Gi"}, "limits": {"cpu": "4"}}


def test_the_pod_requests_its_limit_if_no_container_requests_anything():
    spec = defaulted(resources={"limits": {"memory": "1Gi"}})["spec"]
    assert spec["resources"]["requests"] == {"memory": "1Gi"}


def test_label_keys_narrow_every_selector_by_the_labels_that_the_pod_has():
    def term():
        keys = {"matchLabelKeys": ["version", "absent"], "mismatchLabelKeys": ["tenant"]}
        return {"labelSelector": {"matchLabels": {"app": "web"}}, **keys}

    spread = term()
    required = term()
    preferred = term()
    affinity = {
        "podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [required]},
        "podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"podAffinityTerm": preferred}]
        },
    }
    spec = {"affinity": affinity, "topologySpreadConstraints": [spread]}
    labels = {"version": "2", "tenant": "a"}
    pod_defaults.merge_label_keys({"metadata": {"labels": labels}, "spec": spec})
    for narrowed in (spread, required, preferred):
        assert narrowed["labelSelector"] == {
            "matchLabels": {"app": "web"},
            "matchExpressions": [
                {"key": "version", "operator": "In", "values": ["2"]},
                {"key": "tenant", "operator": "NotIn", "values": ["a"]},
            ],
        }
