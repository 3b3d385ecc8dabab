"""The patch of a remedy changes what is wrong, and is left out where it could do harm."""

import json

import pytest

from podling.tools.drill.findings import Finding
from podling.tools.drill.remedies import HOSTNAME, Adviser
from tests.podling.tools.drill.records import WEB, leaving, life, round_of

SELECTOR = {"matchLabels": {"app": "web"}}
SIDE = {"name": "side", "ports": [{"containerPort": 9}]}
MAIN = {"name": "main", "ports": [{"containerPort": 80}], "readinessProbe": {"tcpSocket": {}}}


def patches(cause, *lives, kind="rollout", strategy=None, known=None, **fields):
    """Return the patches by their objects. `fields` are those of the pods' spec."""
    record = round_of(kind, *lives or [leaving("a", kills={"main": 12})])
    template = {"metadata": {}, "spec": {"containers": [SIDE, MAIN], **fields}}
    record.lives["a"].spec = template["spec"]
    spec = {"selector": SELECTOR, "template": template, "strategy": strategy or {}}
    record.controllers[WEB] = {"metadata": {}, "spec": spec}
    for name, value in (known or {}).items():
        getattr(record, name)[WEB] = value
    remedy = Adviser(Finding(cause, WEB, "", pod="a", container="main"), record, 2).remedy()
    return {each[1]: json.loads(each[-1]) for each in remedy.patches if each[0] == "patch"}


def of_pods(cause, **options):
    return patches(cause, **options)[WEB]["spec"]["template"]["spec"]


@pytest.mark.parametrize(
    ("cause", "options"),
    [
        ("ready-too-soon", {"known": {"ports": 80}}),
        ("ready-too-soon", {"known": {"paths": "/"}}),
        ("one-node", {"nodeName": "a"}),
        ("one-node", {"nodeSelector": {"disk": "ssd"}}),
        ("one-node", {"affinity": {}}),
        ("recreate", {"strategy": {"rollingUpdate": {"maxUnavailable": "25%"}}}),
        ("sidecar-stops-first", {"containers": [SIDE]}),
        ("no-prestop", {"containers": [MAIN | {"lifecycle": {"preStop": {"httpGet": {}}}}]}),
    ],
)
def test_no_patch_is_guessed(cause, options):
    assert not patches(cause, **options)


@pytest.mark.parametrize("cause", ["one-replica", "recreate"])
def test_no_patch_puts_two_pods_on_one_volume(cause):
    assert not patches(cause, life("a", claims={"data"}), strategy={"type": "Recreate"})


@pytest.mark.parametrize(
    ("kind", "created", "claim", "is_patched"),
    [
        ("rollout", 11, "a", True),
        ("rollout", 13, "a", False),
        ("rollout", 11, "b", False),
        ("kill-node", 11, "a", False),
    ],
)
def test_only_pods_that_shared_a_claim_are_kept_apart(kind, created, claim, is_patched):
    lives = leaving("a", gone=12, claims={"a"}), life("b", created, claims={claim})
    assert ("Recreate" in str(patches("lost-data", *lives, kind=kind))) == is_patched


def test_the_container_with_the_port_gets_a_probe_in_place_of_its_own():
    probe = {"tcpSocket": None, "httpGet": {"path": "/a", "port": 80}, "timeoutSeconds": 5}
    changed = of_pods("ready-too-soon", known={"ports": 80, "paths": "/a"})
    assert changed == {"containers": [{"name": "main", "readinessProbe": probe}]}


@pytest.mark.parametrize(
    "strategy", [{"type": "Recreate"}, {"rollingUpdate": {"maxUnavailable": 2}}]
)
def test_a_rollout_is_made_to_start_a_pod_first(strategy):
    surge = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}
    assert patches("recreate", strategy=strategy) == {WEB: {"spec": {"strategy": surge}}}


def test_the_second_replica_is_asked_of_the_autoscaler_if_there_is_one():
    assert patches("one-replica") == {WEB: {"spec": {"replicas": 2}}}
    assert patches("one-replica", known={"autoscalers": "a"}) == {
        "hpa/a": {"spec": {"minReplicas": 2}}
    }


def test_each_revision_is_spread_over_the_usable_nodes():
    constraint = {
        "maxSkew": 1,
        "topologyKey": HOSTNAME,
        "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": "Honor",
        "labelSelector": SELECTOR,
        "matchLabelKeys": ["pod-template-hash"],
    }
    changed = of_pods("one-node", nodeSelector={HOSTNAME: "a"})
    assert changed == {"topologySpreadConstraints": [constraint], "nodeSelector": {HOSTNAME: None}}


@pytest.mark.parametrize(
    ("cause", "before", "after"),
    [("no-prestop", 2, 35), ("no-prestop", 60, None), ("sigterm-ignored", 2, 32)],
)
def test_a_short_grace_period_is_raised(cause, before, after):
    changed = of_pods(cause, terminationGracePeriodSeconds=before)
    assert changed.get("terminationGracePeriodSeconds") == after


def test_the_other_containers_sleep_too():
    assert [each["name"] for each in of_pods("no-prestop")["containers"]] == ["main", "side"]


@pytest.mark.parametrize("fields", [{}, {"initContainers": [{"name": "migrate"}]}])
def test_a_sidecar_moves_behind_the_init_containers_and_replaces_none(fields):
    own = "/spec/template/spec/containers/1"
    init = "/spec/template/spec/initContainers"
    assert patches("sidecar-stops-first", **fields)[WEB] == [
        {"op": "add", "path": f"{own}/restartPolicy", "value": "Always"},
        *([] if fields else [{"op": "add", "path": init, "value": []}]),
        {"op": "move", "from": own, "path": f"{init}/-"},
    ]
