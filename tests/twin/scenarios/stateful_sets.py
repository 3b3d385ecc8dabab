"""Scenarios of StatefulSets."""

from tests.twin.objects import (
    HOLD,
    claim,
    daemon_set,
    deployment,
    meta,
    pod,
    reserved_volumes,
    rolling,
    stateful_set,
)
from tests.twin.steps import become, change, create, delete, linger, scale, scenario, set_image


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
