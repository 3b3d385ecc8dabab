"""The decisions about one volume's attachments."""

from dataclasses import replace
from random import Random
from typing import Any

import pytest

from podling.controlplane.controllers.storage import attachment_plan
from podling.controlplane.controllers.storage.attachment_plan import Consumer, Site, Step, plan
from podling.kube.objects import csi_volumes, timestamps
from podling.kube.objects.meta import Object

UNIQUE = csi_volumes.unique_name("d", "h")
VOLUME = {"metadata": {"name": "pv"}, "spec": {"csi": {"driver": "d", "volumeHandle": "h"}}}
START = 1000.0
STAMP = timestamps.format_time(START)


def a_node(
    *, reported: bool = True, in_use: bool = True, ready: str = "True", **spec: Any
) -> Object:
    status = {
        "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": STAMP}],
        "volumesAttached": [{"name": UNIQUE}] * reported,
        "volumesInUse": [UNIQUE] * in_use,
    }
    metadata = {"annotations": {csi_volumes.MANAGED: "true"}}
    return {"metadata": metadata, "spec": spec, "status": status}


def an_attachment(*, attached: bool = True, deleting: bool = False) -> Object:
    made = attachment_plan.new_attachment(VOLUME, "a", exclusive=True)
    made["metadata"] |= {"creationTimestamp": STAMP}
    made["metadata"] |= {"deletionTimestamp": STAMP} if deleting else {}
    return made | {"status": {"attached": attached}}


def used_by(name: str, namespace: str = "default") -> Consumer:
    return Consumer({"metadata": {"name": name, "namespace": namespace}}, VOLUME)


@pytest.mark.parametrize(
    ("node", "waited", "detaches"),
    [
        (a_node(), 10_000, False),
        (a_node(in_use=False), 0, True),
        (a_node(ready="Unknown"), 359, False),
        (a_node(ready="Unknown"), 360, True),
        (a_node(taints=[{"key": "node.kubernetes.io/out-of-service"}]), 0, True),
        (None, 0, True),
    ],
)
def test_a_mounted_volume_is_taken_only_from_a_node_that_is_given_up(
    node: Object | None, waited: int, detaches: bool
) -> None:
    site = Site(UNIQUE, node, attachments=[an_attachment()], unwanted_since=START - 500)
    steps = plan({"a": site}, START + waited, exclusive=True).steps
    assert steps == ({"a": Step.DETACH} if detaches else {})


def test_pods_are_told_when_no_attacher_answers() -> None:
    site = Site(UNIQUE, a_node(reported=False), [used_by("db")], [an_attachment(attached=False)])
    early = plan({"a": site}, START, exclusive=True)
    assert (early.warnings, early.deadlines) == ([], [START + 120])
    [(_, text)] = plan({"a": site}, START + 120, exclusive=True).warnings
    assert text.endswith("waiting for external-attacher of d CSI driver to attach volume h")


def test_a_second_node_gets_a_shared_volume_but_not_an_exclusive_one() -> None:
    sites = {
        "a": Site(UNIQUE, a_node(reported=False), [used_by("next")]),
        "b": Site(UNIQUE, a_node(), [used_by("db"), used_by("x", "other")], [an_attachment()]),
    }
    assert plan(sites, START, exclusive=False).steps == {"a": Step.ATTACH}
    refused = plan(sites, START, exclusive=True)
    assert refused.steps == {}
    assert refused.warnings[0][1].endswith("by pod(s) db and 1 pod(s) in different namespaces")
    sites["a"] = replace(sites["a"], attachments=[an_attachment()])
    assert plan(sites, START, exclusive=True).steps == {"a": Step.DETACH}


def a_random_site(rng: Random) -> Site:
    def chance(probability: float = 0.5) -> bool:
        return rng.random() < probability

    return Site(
        UNIQUE,
        a_node(reported=chance(0.2), in_use=chance()) if chance(0.9) else None,
        [used_by("db")] * chance(0.7),
        [an_attachment(attached=chance(), deleting=chance(0.3))] if chance(0.3) else [],
        doubtful_until=START + 1 if chance(0.1) else None,
    )


def test_in_no_state_does_an_exclusive_volume_reach_a_second_node() -> None:
    rng, taken = Random(1), set[Step]()
    for _ in range(1500):
        sites = {name: a_random_site(rng) for name in "abc"}
        steps = plan(sites, START, exclusive=True).steps
        taken.update(steps.values())
        gaining = {name for name, step in steps.items() if step is not Step.DETACH}
        having = {
            name
            for name, site in sites.items()
            if site.attachments or site.is_reported or site.doubtful_until
        }
        assert not gaining or len(gaining | having) == 1, sites
        for name in steps.keys() - gaining:
            assert not (sites[name].is_reported and sites[name].is_in_use), sites
    assert taken == set(Step)
