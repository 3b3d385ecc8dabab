"""Scenarios of quotas."""

from tests.twin.objects import claim, config_map, pod, quota, service, thing
from tests.twin.steps import become, change, create, delete, scenario


@scenario()
def quota_of_compute():
    yield create(quota({"requests.cpu": "1", "pods": "5", "count/pods": "5"}))
    yield create(pod("one", cpu="600m"), pod("two", cpu="0.5"), pod("bare"), may_fail=True)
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
    yield create(pod("two"), pod("big", cpu="2"), may_fail=True)
