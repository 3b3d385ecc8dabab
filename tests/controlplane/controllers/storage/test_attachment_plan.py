"""The decisions about one volume's attachments."""

from dataclasses import replace
from hashlib import sha256
from random import Random
from typing import Any

import pytest

from podling.controlplane.controllers.storage import attachment_plan
from podling.controlplane.controllers.storage.attachment_plan import (
    Consumer,
    Plan,
    Site,
    Step,
    plan,
)
from podling.kube.objects import csi_volumes, meta, timestamps
from podling.kube.objects.meta import Object
from tests.twin import objects as a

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


@pytest.mark.parametrize(
    ("modes", "exclusive"),
    [
        ([], False),
        ([None], True),
        ([["ReadWriteOncePod"]], True),
        ([["ReadWriteOnce", "ReadOnlyMany"], ["ReadWriteMany"]], False),
        ([["ReadWriteMany"], ["ReadWriteOnce"]], True),
    ],
)
def test_a_volume_is_exclusive_if_one_of_its_objects_allows_a_single_node(modes, exclusive):
    assert (
        attachment_plan.is_exclusive({"spec": {"accessModes": each}} for each in modes) is exclusive
    )


@pytest.mark.parametrize("mark", [{}, {"podling.io/exclusive": "true"}])
def test_an_attachment_has_the_name_of_upstream_and_a_label_that_earlier_leaders_gave_too(mark):
    assert attachment_plan.new_attachment(VOLUME, "a", exclusive=bool(mark)) == {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {
            "name": f"csi-{sha256(b'hda').hexdigest()}",
            "labels": {"podling.io/volume": sha256(b"kubernetes.io/csi/d^h").hexdigest()[:40]},
            "annotations": {"podling.io/volume": "kubernetes.io/csi/d^h", **mark},
        },
        "spec": {"attacher": "d", "nodeName": "a", "source": {"persistentVolumeName": "pv"}},
    }


DB = used_by("db")
GOING = an_attachment(deleting=True)
STUCK = 'AttachVolume.Attach failed for volume "pv" : volume attachment is being deleted: busy'
IDLE = a_node(reported=False, in_use=False)


@pytest.mark.parametrize(
    ("site", "planned"),
    [
        (Site(UNIQUE, a_node(), [DB], [an_attachment()]), Plan()),
        (Site(UNIQUE, IDLE, [DB], [an_attachment()]), Plan({"a": Step.REPORT})),
        (Site(UNIQUE, a_node(), [DB], [GOING]), Plan()),
        (Site(UNIQUE, IDLE, [DB], [GOING]), Plan()),
        (Site(UNIQUE, a_node(in_use=False), [DB], [GOING]), Plan({"a": Step.DETACH})),
        (
            Site(UNIQUE, IDLE, [DB], [GOING | {"status": {"detachError": {"message": "busy"}}}]),
            Plan(warnings=[(DB.pod, STUCK)]),
        ),
        (
            Site(UNIQUE, IDLE, [DB], [an_attachment() | {"status": None}]),
            Plan(deadlines=[START + 120]),
        ),
        (Site(UNIQUE, IDLE, doubtful_until=START + 7), Plan(deadlines=[START + 7])),
        (Site(UNIQUE, IDLE, [], [GOING]), Plan()),
        (Site(UNIQUE, a_node(in_use=False)), Plan({"a": Step.DETACH})),
        (Site(UNIQUE, a_node(ready="False")), Plan(deadlines=[START + 369])),
        (
            Site(UNIQUE, a_node(ready="False"), unwanted_since=START + 5),
            Plan(deadlines=[START + 365]),
        ),
        (Site(UNIQUE, None, [DB], [an_attachment()]), Plan()),
        (Site(UNIQUE, IDLE | {"metadata": {}}, [DB], [an_attachment()]), Plan()),
    ],
)
def test_the_next_step_on_a_single_node(site, planned):
    assert plan({"a": site}, START + 9, exclusive=True) == planned


def waiting(*times, node=IDLE):
    pods = [a.pod(f"p{each}", created=each) for each in times]
    return Site(UNIQUE, node, [Consumer(pod, VOLUME) for pod in pods])


def test_the_managed_node_with_the_oldest_pod_gets_an_exclusive_volume():
    sites = {
        "gone": waiting(1, node=None),
        "hollow": waiting(1, node={"metadata": {}}),
        "idle": waiting(),
        "a": waiting(3),
        "b": waiting(9, 2),
        "c": waiting(4),
    }
    found = plan(sites, START, exclusive=True)
    assert found.steps == {"b": Step.ATTACH}
    text = 'Multi-Attach error for volume "pv" Volume is already used by pod(s) p2, p9'
    assert [(meta.name(pod), why) for pod, why in found.warnings] == [("p3", text), ("p4", text)]


def test_an_attachment_goes_before_a_doubt_and_strangers_are_only_counted():
    sites = {
        "a": replace(waiting(1), doubtful_until=START),
        "b": Site(
            UNIQUE, IDLE, [Consumer(a.pod(namespace="other", created=2), VOLUME)], [an_attachment()]
        ),
    }
    found = plan(sites, START, exclusive=True)
    [(_, text)] = found.warnings
    assert not found.steps
    assert text.endswith("already used by 1 pod(s) in different namespaces")


def test_the_pods_of_each_node_hear_of_its_error():
    failed = an_attachment() | {"status": {"attachError": {"message": "busy"}}}
    sites = {name: replace(waiting(1, 2), attachments=[failed]) for name in "ab"}
    assert len(plan(sites, START, exclusive=False).warnings) == 4
