"""Scenarios of Deployments and ReplicaSets."""

from tests.twin.objects import (
    autoscaler,
    daemon_set,
    deployment,
    job,
    meta,
    pod,
    quota,
    replica_set,
    rolling,
    stateful_set,
)
from tests.twin.steps import (
    annotate,
    become,
    change,
    create,
    delete,
    linger,
    relabel,
    scale,
    scenario,
    set_image,
    wait,
)


@scenario()
def deployment_rolls_out():
    yield create(deployment(3))
    yield set_image("Deployment/web", "ready:2")
    yield scale("Deployment/web", 0)
    yield delete("Deployment/web")


@scenario()
def deployment_stuck_past_its_deadline():
    yield create(deployment(4))
    yield set_image("Deployment/web", "missing:2")
    yield change("Deployment/web", progressDeadlineSeconds=5), wait(7)
    yield change("Deployment/web", progressDeadlineSeconds=600)
    yield set_image("Deployment/web", "ready:3")


@scenario()
def deployment_paused_and_scaled():
    yield create(deployment(2))
    yield change("Deployment/web", paused=True)
    yield set_image("Deployment/web", "ready:2")
    yield scale("Deployment/web", 3)
    yield change("Deployment/web", paused=False)


@scenario()
def deployment_scales_proportionally():
    yield create(deployment(10, strategy=rolling(maxSurge=3, maxUnavailable=2)))
    yield set_image("Deployment/web", "missing:2")
    yield scale("Deployment/web", 15)
    yield scale("Deployment/web", 4)


@scenario()
def deployment_rolls_back():
    yield create(meta(deployment(1), annotations={"kubernetes.io/change-cause": "first"}))
    yield set_image("Deployment/web", "ready:2")
    yield annotate("Deployment/web", {"kubernetes.io/change-cause": "second"})
    yield set_image("Deployment/web", "ready:1")
    yield set_image("Deployment/web", "ready:2")


@scenario()
def deployment_recreates():
    yield create(deployment(2, strategy={"type": "Recreate"}))
    yield linger(), set_image("Deployment/web", "unready:2")
    yield linger(False)
    yield become("ready")


@scenario()
def deployment_waits_min_ready_seconds():
    yield create(deployment(2, minReadySeconds=300))
    yield change("Deployment/web", minReadySeconds=1)
    yield become("unready", count=1)


@scenario()
def deployment_refused_by_quota():
    yield create(quota({"pods": "2"}))
    yield create(deployment(3))
    yield scale("Deployment/web", 2)


@scenario()
def deployment_orphans_and_adopts():
    yield create(deployment(2))
    yield delete("Deployment/web", "Orphan")
    yield create(deployment(3))


@scenario()
def deployment_of_no_replicas():
    yield create(deployment(0))
    yield change("Deployment/web", template={"metadata": {"annotations": {"restartedAt": "1"}}})
    yield scale("Deployment/web", 1)


@scenario()
def deployment_repairs_its_replica_set():
    yield create(deployment(2))
    yield scale("ReplicaSet/*", 2), become("exit:1", count=1)
    yield delete("ReplicaSet/*")


@scenario()
def deployment_cannot_create_its_replica_set():
    yield create(quota({"count/replicasets.apps": "0"}))
    yield create(deployment(1))


@scenario()
def replica_set_adopts_and_releases():
    yield create(pod("stray"))
    yield create(replica_set(2))
    yield relabel("Pod/stray", app="debug")


@scenario(ordered=True)
def replica_set_picks_whom_to_delete():
    cost = "controller.kubernetes.io/pod-deletion-cost"
    yield create(
        meta(pod("dear"), annotations={cost: "9"}),
        meta(pod("cheap"), annotations={cost: "-9"}),
        pod("unready", "unready:1"),
        pod("pending", "missing:1"),
        pod("nowhere", schedulerName="nobody"),
    )
    yield create(replica_set(5))
    for replicas in (4, 3, 2, 1):
        yield scale("ReplicaSet/web", replicas)


@scenario()
def workloads_refused_by_pod_security():
    yield relabel("Namespace/$NS", **{"pod-security.kubernetes.io/enforce": "restricted"})
    yield create(replica_set(1), stateful_set(1), job(), meta(daemon_set(), name="agent"))


@scenario()
def autoscaler_enforces_its_bounds():
    yield create(deployment(1))
    yield create(autoscaler(2, 4)), wait(35)


@scenario(ordered=True)
def deployment_keeps_its_conditions_in_order():
    yield create(deployment(0))
    yield scale("Deployment/web", 1)
