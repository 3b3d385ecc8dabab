"""Scenarios of Deployments and ReplicaSets."""

from tests.twin.objects import (
    HOLD,
    WEB,
    autoscaler,
    config_map,
    daemon_set,
    deployment,
    job,
    meta,
    owner,
    pod,
    quota,
    replica_set,
    replication_controller,
    rolling,
    stateful_set,
    thing,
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
        pod("unready", image="unready:1"),
        pod("pending", image="missing:1"),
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


@scenario()
def replication_controller_keeps_its_pods():
    yield create(pod("stray", image="unready:1"))
    yield create(replication_controller(3, minReadySeconds=300))
    yield scale("ReplicationController/web", 2)
    yield become("exit:1", count=1)
    yield delete("ReplicationController/web", None)


@scenario()
def replication_controller_refused_by_quota():
    yield create(quota({"pods": "1"}))
    yield create(replication_controller(2))
    yield scale("ReplicationController/web", 1)


@scenario()
def replica_set_leaves_finished_pods_alone():
    yield create(pod("done", image="exit:0"), pod("one"))
    yield create(replica_set(1))
    yield become("exit:1")
    yield relabel("Pod/one", app="other")


@scenario()
def replica_set_adopts_a_pod_with_another_owner():
    yield create(config_map("top"), meta(pod("one"), ownerReferences=[owner("ConfigMap/top")]))
    yield create(replica_set(1))
    yield delete("ReplicaSet/web", "Foreground")


@scenario()
def replica_set_replaces_failed_pods_at_once():
    yield create(replica_set(4))
    yield become("exit:1")
    yield become("exit:1")
    yield become("exit:1", count=1)


@scenario()
def deployment_lacks_what_its_pods_need():
    yield create(deployment(1, pods={"serviceAccountName": "absent"}))
    yield create(meta(replica_set(1, pods={"priorityClassName": "absent"}), name="urgent"))
    yield create(meta(replica_set(1, pods={"runtimeClassName": "absent"}), name="boxed"))


@scenario()
def deployment_without_a_deadline():
    yield create(deployment(1, progressDeadlineSeconds=2**31 - 1))
    yield change("Deployment/web", paused=True)
    yield change("Deployment/web", paused=False, progressDeadlineSeconds=600)


@scenario(ordered=True)
def deployment_created_paused():
    yield create(deployment(1, paused=True))
    yield change("Deployment/web", paused=False)
    yield change("Deployment/web", paused=True, strategy=rolling(maxSurge=3))
    yield become("unready")
    yield change("Deployment/web", paused=False)


@scenario()
def deployment_paused_hides_a_failure():
    yield create(quota({"pods": "1"}))
    yield create(deployment(1))
    yield change("Deployment/web", paused=True, replicas=2)
    yield change("Deployment/web", paused=False)


@scenario()
def deployment_trims_its_history():
    yield create(deployment(1, revisionHistoryLimit=1))
    for image in ("ready:2", "ready:3", "missing:4", "missing:5"):
        yield set_image("Deployment/web", image)
    yield change("Deployment/web", paused=True, revisionHistoryLimit=0)


@scenario()
def deployment_scales_three_replica_sets():
    yield create(deployment(6, strategy=rolling(maxSurge=2, maxUnavailable=1)))
    yield set_image("Deployment/web", "unready:2")
    yield become("ready")
    yield set_image("Deployment/web", "missing:3")
    for replicas in (7, 8, 3, 0, 2):
        yield scale("Deployment/web", replicas)


@scenario()
def deployment_adopts_a_bare_replica_set():
    yield create(meta(replica_set(2), labels=WEB))
    yield create(deployment(2))
    yield set_image("Deployment/web", "ready:2")


@scenario()
def deployment_loses_its_replica_set_by_its_label():
    yield create(deployment(1))
    yield relabel("ReplicaSet/*", app="other")


@scenario()
def deployment_changes_while_it_is_deleted():
    yield create(meta(deployment(2, "unready:1"), finalizers=HOLD))
    yield delete("Deployment/web")
    yield become("ready"), annotate("Deployment/web", {"note": "x"})
    yield change("Deployment/web", paused=True, replicas=3)
    yield set_image("Deployment/web", "ready:2")


@scenario()
def deployment_deleted_in_the_foreground():
    yield create(deployment(2))
    yield linger(), delete("Deployment/web", "Foreground")
    yield linger(False)


@scenario()
def autoscaler_without_a_target():
    yield create(autoscaler(1, 2))
    yield wait(17)


@scenario()
def autoscaler_leaves_zero_alone():
    yield create(deployment(0), autoscaler(1, 2)), wait(17)
    yield scale("Deployment/web", 4), wait(32)


@scenario()
def autoscalers_of_odd_targets():
    def aimed(name, version, kind):
        target = {"apiVersion": version, "kind": kind, "name": "web"}
        spec = {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3}
        return thing("HorizontalPodAutoscaler", name, spec=spec)

    yield create(thing("Widget", spec={"replicas": 1}), daemon_set()), wait(30)
    yield (
        create(
            aimed("custom", "example.com/v1", "Widget"),
            aimed("unscalable", "apps/v1", "DaemonSet"),
            aimed("unknown", "nowhere.example.com/v1", "Nothing"),
        ),
        wait(33),
    )


@scenario()
def autoscalers_without_an_adapter():
    target = {"type": "AverageValue", "averageValue": "1"}
    source = {"metric": {"name": "load"}, "target": target}
    yield create(deployment(1))
    yield create(autoscaler(1, 2))
    for kind in ("Pods", "External"):
        metrics = [{"type": kind, kind.lower(): source}]
        yield change("HorizontalPodAutoscaler/web", metrics=metrics), wait(17)


@scenario()
def deployment_rolls_back_by_annotation():
    def roll_back(revision):
        return annotate("Deployment/web", {"deprecated.deployment.rollback.to": revision})

    yield create(meta(deployment(1), annotations={"note": "first"}))
    yield roll_back("0")
    yield set_image("Deployment/web", "ready:2")
    yield annotate("Deployment/web", {"note": "second", "more": "x"})
    for revision in ("2", "9", "0"):
        yield roll_back(revision)
    yield change("Deployment/web", paused=True), roll_back("2")
    yield change("Deployment/web", paused=False)
