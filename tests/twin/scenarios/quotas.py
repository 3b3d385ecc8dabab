"""Scenarios of quotas."""

from tests.twin.objects import (
    claim,
    config_map,
    pod,
    pod_spec,
    priority,
    quota,
    service,
    storage_class,
    thing,
    volume,
)
from tests.twin.steps import (
    become,
    change,
    create,
    delete,
    linger,
    patch,
    scenario,
    wait,
)


@scenario()
def quota_of_compute():
    yield create(quota({"requests.cpu": "1", "pods": "5", "count/pods": "5"}))
    yield create(
        pod("one", requests={"cpu": "600m"}),
        pod("two", requests={"cpu": "0.5"}),
        pod("bare"),
        may_fail=True,
    )
    yield become("exit:0")
    yield delete("Pod/one")


@scenario()
def quota_of_objects():
    hard = {"configmaps": "2", "services.nodeports": "1", "count/deployments.apps": "1"}
    yield create(quota(hard | {"count/nothings.example.com": "1", "requests.storage": "1Gi"}))
    yield create(config_map("one"), config_map("two"), claim(size="1500M"), may_fail=True)
    yield create(service(type="NodePort"), service("more", type="NodePort"), may_fail=True)
    yield change("Service/web", type="ClusterIP"), delete("ConfigMap/one")


@scenario()
def quota_with_a_limit_range():
    limit = {"type": "Container", "default": {"cpu": "0.2", "memory": "1G"}, "max": {"cpu": "1"}}
    sidecar = {"name": "side", "image": "ready:1", "restartPolicy": "Always"}
    yield create(thing("LimitRange", spec={"limits": [limit]}))
    yield create(pod("one", initContainers=[sidecar, {"name": "init", "image": "ready:1"}]))
    yield create(quota({"limits.cpu": "300m", "requests.memory": "4Gi"}))
    yield create(pod("two"), pod("big", requests={"cpu": "2"}), may_fail=True)


@scenario()
def quotas_with_scopes():
    scopes = "BestEffort", "NotBestEffort", "Terminating", "NotTerminating"
    high = {"scopeName": "PriorityClass", "operator": "In", "values": ["$NS-high"]}
    yield create(
        priority("high", 5),
        *(quota({"pods": "2"}, each.lower(), scopes=[each]) for each in scopes),
        quota({"cpu": "1"}, scopeSelector={"matchExpressions": [high]}),
    )
    yield create(
        pod("one"),
        pod("two", requests={"cpu": "1"}, priorityClassName="$NS-high"),
        pod("three"),
        may_fail=True,
    )
    yield change("Pod/one", activeDeadlineSeconds=900)
    yield linger(), delete("Pod/two")
    yield linger(False)


@scenario()
def quota_is_changed():
    yield create(
        pod(
            "one",
            container={"resources": {"requests": {"memory": "1.5Gi", "ephemeral-storage": "0"}}},
        )
    )
    yield create(
        quota(
            {"memory": "1G", "ephemeral-storage": "1", "resourcequotas": "2", "count/events": "99"}
        )
    )
    yield create(quota({}, "empty"))
    yield change(
        "ResourceQuota/limits", hard={"memory": None, "secrets": "0", "limits.example.com/gpu": "1"}
    )
    yield create(thing("Secret"), quota({}, "third"), may_fail=True)
    yield change("ResourceQuota/limits", hard=None)


@scenario()
def quota_of_a_class_and_of_custom_objects():
    hard = {
        "$NS.storageclass.storage.k8s.io/requests.storage": "2Gi",
        "count/widgets.example.com": "1",
    }
    yield wait(35), create(storage_class(allowVolumeExpansion=True), volume("one"), quota(hard))
    yield create(
        claim(), claim("large", "2Gi"), thing("Widget"), thing("Widget", "more"), may_fail=True
    )
    yield patch(
        "PersistentVolumeClaim/data",
        may_fail=True,
        spec={"resources": {"requests": {"storage": "3Gi"}}},
    )
    yield change("PersistentVolumeClaim/data", resources={"requests": {"storage": "2Gi"}})
    yield delete("Widget/web"), delete("PersistentVolumeClaim/data")


@scenario()
def quota_is_checked_before_the_name():
    yield create(quota({"pods": "1"}))
    yield create(pod("one"), pod("one"), may_fail=True)


@scenario()
def limit_ranges_of_pods_and_claims():
    limits = [
        {"type": "Pod", "max": {"cpu": "1"}},
        {"type": "Container", "maxLimitRequestRatio": {"cpu": "2"}},
        {"type": "PersistentVolumeClaim", "min": {"storage": "2Gi"}},
    ]
    yield create(thing("LimitRange", spec={"limits": limits}))
    yield create(pod("bare"), claim(), may_fail=True)


@scenario()
def service_drops_a_node_port():
    ports = [{"name": "http", "port": 80}, {"name": "https", "port": 443}]
    yield create(quota({"services.nodeports": "2"}))
    yield create(service(type="NodePort", ports=ports))
    yield change("Service/web", ports=ports[:1])
    yield change("Service/web", type="ClusterIP")


@scenario()
def quota_misses_a_shrunk_pending_pod():
    yield create(quota({"cpu": "999"}))
    yield create(pod("one", requests={"cpu": "900"}))
    yield change("Pod/one/resize", **pod_spec(cpu="800"))
