"""The finer points of which pod goes first."""

import pytest

from podling.controlplane.controllers.pod_ranking import progress, rank_for_deletion
from podling.kube.objects import meta
from tests.controlplane.controllers.objects import pod

NOW = 1000.0


def order(*pods, related=(), now=NOW):
    named = [pod(name, uid=name, **fields) for name, fields in zip("abc", pods, strict=False)]
    return "".join(map(meta.name, rank_for_deletion(named[::-1], related, 9, now)))


@pytest.mark.parametrize("field", ["ready_at", "created"])
@pytest.mark.parametrize(
    ("older", "younger", "expected"),
    [(68, 35, "ab"), (69, 68, "ba"), (35, 34, "ba"), (1, 0, "ba"), (0, -5, "ab")],
)
def test_ages_differ_only_across_a_power_of_two_in_nanoseconds(field, older, younger, expected):
    assert order({field: NOW - older}, {field: NOW - younger}) == expected


@pytest.mark.parametrize("cost", [None, "0", "x"])
def test_a_missing_cost_is_zero(cost):
    def costing(text):
        return {"annotations": {"controller.kubernetes.io/pod-deletion-cost": text}} if text else {}

    assert order(costing("1"), costing(cost), costing("-1")) == "cba"


def test_only_active_pods_make_a_node_crowded():
    related = [pod(nodeName="x", phase="Failed"), pod(nodeName="x", deleting=True), pod()]
    assert order({"nodeName": "x"}, {}, related=related) == "ba"


def test_a_job_compares_unready_pods_by_their_exact_age():
    undated = pod(ready=False, metadata={"creationTimestamp": None})
    pods = [pod(ready=False, created=2), pod(ready=False, created=1), undated]
    assert progress(pods[0]) < progress(pods[1]) < progress(pods[2])


def test_restarts_of_sidecars_count_after_those_of_containers():
    def restarted(name, container=0, sidecar=0, setup=0):
        inits = [{"name": "sidecar", "restartPolicy": "Always"}, {"name": "setup"}]
        made = pod(name, uid=name, initContainers=inits)
        made["status"]["containerStatuses"] = [{"restartCount": container}]
        made["status"]["initContainerStatuses"] = [
            {"name": "sidecar", "restartCount": sidecar},
            {"name": "setup", "restartCount": setup},
        ]
        return made

    pods = [restarted("a", setup=9), restarted("b", sidecar=5), restarted("c", container=1)]
    assert rank_for_deletion(pods, (), 3, NOW) == sorted(pods, key=progress) == pods[::-1]
