"""Scenarios of StatefulSets."""

from tests.twin.objects import (
    HOLD,
    claim,
    daemon_set,
    deployment,
    meta,
    pod,
    quota,
    reserved_volumes,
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
    patch,
    relabel,
    scale,
    scenario,
    set_image,
    wait,
)


def retention(**policy):
    return {"persistentVolumeClaimRetentionPolicy": policy}


@scenario(ordered=True)
def stateful_set_keeps_order():
    yield create(stateful_set(3))
    yield set_image("StatefulSet/web", "ready:2")
    yield scale("StatefulSet/web", 1)


@scenario(ordered=True)
def stateful_set_partition():
    yield create(stateful_set(3, updateStrategy=rolling(partition=2)))
    yield set_image("StatefulSet/web", "ready:2")
    yield delete("Pod/web-0")
    yield change("StatefulSet/web", updateStrategy=rolling(partition=0))


@scenario(ordered=True)
def stateful_set_on_delete():
    yield create(stateful_set(2, updateStrategy={"type": "OnDelete"}))
    yield set_image("StatefulSet/web", "ready:2")
    yield delete("Pod/web-0")
    yield delete("Pod/web-1")


@scenario(ordered=True)
def stateful_set_stuck_and_rolled_back():
    yield create(stateful_set(2))
    yield set_image("StatefulSet/web", "missing:2")
    yield set_image("StatefulSet/web", "ready:1")
    yield delete("Pod/web-1")


@scenario()
def stateful_set_parallel_with_a_bad_image_fixed():
    yield create(stateful_set(3, "missing:1", podManagementPolicy="Parallel"))
    yield set_image("StatefulSet/web", "ready:2")


@scenario()
def stateful_set_deletes_claims_when_scaled():
    policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    yield create(*reserved_volumes(2))
    yield create(stateful_set(2, volumeClaimTemplates=[claim()], **policy))
    yield linger(), scale("StatefulSet/web", 1)
    yield linger(False)
    yield delete("StatefulSet/web")


@scenario(ordered=True)
def stateful_set_start_ordinal():
    yield create(stateful_set(2, ordinals={"start": 3}))
    yield change("StatefulSet/web", ordinals={"start": 4})


@scenario()
def stateful_set_recreated_around_its_pods():
    yield create(*reserved_volumes(1))
    yield create(stateful_set(1, volumeClaimTemplates=[claim()]))
    yield delete("StatefulSet/web", "Orphan")
    yield create(stateful_set(1, volumeClaimTemplates=[claim(size="2Gi")]))


@scenario()
def stateful_set_with_too_long_a_name():
    yield create(meta(stateful_set(1), name="long" * 15))


@scenario()
def stateful_set_meets_a_foreign_pod():
    yield create(pod("web-1", labels={}))
    yield create(stateful_set(3))


@scenario()
def stateful_set_with_a_bare_rolling_strategy():
    bare = stateful_set(3, updateStrategy={"type": "RollingUpdate"})
    yield create(meta(bare, annotations={"note": "x"}, labels={"chart": "db"}))
    yield set_image("StatefulSet/web", "unready:2")
    yield delete("Pod/web-0")


@scenario()
def stateful_set_with_claims_and_other_volumes():
    pods = {"volumes": [{"name": "scratch", "emptyDir": {}}]}
    yield create(stateful_set(1, pods=pods, volumeClaimTemplates=[claim()]))


@scenario()
def workloads_report_while_they_are_deleted():
    workloads = stateful_set(1), daemon_set("ready:2"), meta(deployment(1, "ready:3"), name="other")
    yield create(*(meta(each, finalizers=HOLD) for each in workloads))
    yield delete("StatefulSet/web"), delete("DaemonSet/web"), delete("Deployment/other")
    yield become("unready")


@scenario()
def stateful_set_that_fits_nowhere_comes_to_rest():
    spec = {"podManagementPolicy": "Parallel", "updateStrategy": {"type": "RollingUpdate"}}
    yield create(stateful_set(3, pods={"nodeSelector": {"disk": "none"}}, **spec))
    yield set_image("StatefulSet/web", "ready:2")


@scenario()
def stateful_set_parallel_rolls_one_by_one():
    yield create(stateful_set(3, podManagementPolicy="Parallel"))
    yield become("unready", "web-0")
    yield set_image("StatefulSet/web", "unready:2")
    yield become("ready", "web-2")
    yield linger(), scale("StatefulSet/web", 1)
    yield linger(False)


@scenario(ordered=True)
def stateful_set_replaces_finished_pods():
    yield create(stateful_set(2))
    for code in (1, 1, 1, 1, 0):
        yield become(f"exit:{code}", "web-1")


@scenario(ordered=True)
def stateful_set_scales_down_past_unready_pods():
    yield create(stateful_set(4))
    yield become("unready", "web-[23]")
    yield scale("StatefulSet/web", 1)
    yield become("ready", "web-2")


@scenario(ordered=True)
def stateful_set_adopts_only_its_names():
    yield create(pod("stray"), pod("web-0"))
    yield create(stateful_set(1, updateStrategy=rolling(partition=1)))
    yield relabel("Pod/web-0", **{"apps.kubernetes.io/pod-index": None})
    yield relabel("Pod/web-0", app="other")


@scenario()
def stateful_set_changes_its_retention_policy():
    yield create(*reserved_volumes(2))
    yield create(stateful_set(2, volumeClaimTemplates=[claim()])), wait(5)
    yield become("unready", "web-1")
    yield change("StatefulSet/web", **retention(whenDeleted="Delete"))
    yield become("ready")
    yield delete("StatefulSet/web")


@scenario()
def stateful_set_gains_a_claim_template():
    yield create(stateful_set(2))
    yield delete("StatefulSet/web", "Orphan")
    yield create(stateful_set(3, volumeClaimTemplates=[claim()]))


@scenario()
def stateful_set_meets_a_terminating_claim():
    yield create(meta(claim("data-web-0"), finalizers=HOLD))
    yield delete("PersistentVolumeClaim/data-web-0")
    yield create(stateful_set(2, podManagementPolicy="Parallel", volumeClaimTemplates=[claim()]))


@scenario()
def stateful_set_loses_the_claim_of_a_pending_pod():
    labelled = meta(claim(), labels={"tier": "db"}, annotations={"note": "x"})
    yield create(
        stateful_set(1, volumeClaimTemplates=[labelled], **retention(whenDeleted="Delete"))
    )
    yield delete("PersistentVolumeClaim/data-web-0")
    yield annotate("StatefulSet/web", {"look-again": "1"})


@scenario()
def stateful_set_refused_a_claim():
    yield create(quota({"persistentvolumeclaims": "1"}))
    yield create(stateful_set(2, podManagementPolicy="Parallel", volumeClaimTemplates=[claim()]))


@scenario(ordered=True)
def stateful_set_trims_its_history():
    yield create(stateful_set(1, revisionHistoryLimit=1))
    for image in ("ready:2", "ready:3", "ready:2", "missing:4"):
        yield set_image("StatefulSet/web", image)
    yield change("StatefulSet/web", revisionHistoryLimit=0)
    yield delete("ControllerRevision/*")


@scenario(ordered=True)
def stateful_set_waits_min_ready_seconds():
    yield create(stateful_set(2, minReadySeconds=300))
    yield set_image("StatefulSet/web", "ready:2")
    yield change("StatefulSet/web", minReadySeconds=0)


@scenario()
def stateful_set_deleted_in_the_foreground():
    yield create(stateful_set(2))
    yield linger(), delete("StatefulSet/web", "Foreground")
    yield linger(False)


@scenario()
def stateful_set_beside_a_daemon_set_of_its_name():
    yield create(daemon_set())
    yield create(stateful_set(1))


@scenario()
def stateful_set_with_a_foreign_condition():
    yield create(stateful_set(1))
    yield patch("StatefulSet/web/status", status={"conditions": [{"type": "A", "status": "True"}]})
    yield scale("StatefulSet/web", 2)


@scenario()
def stateful_set_is_woken_by_an_unchanged_scale():
    yield create(stateful_set(1))
    yield delete("ControllerRevision/*")
    yield scale("StatefulSet/web", 1)


@scenario()
def stateful_set_keeps_a_relabeled_revision():
    yield create(stateful_set(1))
    yield relabel("ControllerRevision/*", app="other")
    yield scale("StatefulSet/web", 2)
