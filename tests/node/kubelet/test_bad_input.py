"""Pods that cannot start, with the reasons and messages of upstream's kubelet."""

import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node, state_of

KEY = {"name": "settings", "key": "k"}
FILE_KEY = {"volumeName": "v", "path": "env", "key": "K"}


def with_variable(**source: Object) -> Object:
    spec = container_spec(env=[{"name": "K", "valueFrom": source}])
    return pod(container=spec, volumes=[{"name": "v", "emptyDir": {}}])


def with_volume(**source: Object) -> Object:
    spec = container_spec(volumeMounts=[{"name": "v", "mountPath": "/v"}])
    return pod(container=spec, volumes=[{"name": "v", **source}])


@pytest.mark.parametrize(
    ("wanted", "state", "event", "message"),
    [
        (pod(image="a b"), "InvalidImageName", "InspectFailed",
         'couldn\'t parse image name "a b": invalid reference format'),
        (pod(image="absent:1"), "ImagePullBackOff", "BackOff",
         'Back-off pulling image "absent:1"'),
        (pod(image="absent:1", imagePullPolicy="Never"), "ErrImageNeverPull",
         "ErrImageNeverPull", "is not present with pull policy of Never"),
        (with_variable(configMapKeyRef=KEY), "CreateContainerConfigError", "Failed",
         "Error: couldn't find key k in ConfigMap default/settings"),
        (with_variable(secretKeyRef=KEY), "CreateContainerConfigError", "Failed",
         'Error: secret "settings" not found'),
        (with_variable(fileKeyRef=FILE_KEY), "CreateContainerConfigError", "Failed",
         'environment variable key "K" not found in file "env"'),
        (with_volume(configMap={"name": "none"}), "ContainerCreating", "FailedMount",
         'MountVolume.SetUp failed for volume "v" : configmap "none" not found'),
        (with_volume(persistentVolumeClaim={"claimName": "data"}), "ContainerCreating",
         "FailedMount", "error processing PVC default/data: PVC is not bound"),
        (pod(subdomain="s" * 40, setHostnameAsFQDN=True), "ContainerCreating",
         "FailedCreatePodSandBox", "(64 characters is the max, 70 characters requested)"),
    ],
)  # fmt: skip
async def test_state_and_event_say_why(
    ready_node: Node, wanted: Object, state: str, event: str, message: str
) -> None:
    client = ready_node.client
    ready_node.runtime.absent_images.add("absent:1")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    await client.create(kinds.CONFIG_MAP, {"metadata": {"name": "settings"}}, "default")
    await client.create(
        kinds.PERSISTENT_VOLUME_CLAIM, {"metadata": {"name": "data"}, "spec": claim}, "default"
    )
    await ready_node.create(wanted)
    await ready_node.until_event(event)
    events = (await client.list(kinds.EVENT)).items
    assert next(each for each in events if each["reason"] == event)["message"].endswith(message)
    await ready_node.until_pod(
        lambda p: (
            "containerStatuses" in p.get("status", {}) and state_of(p)["waiting"]["reason"] == state
        ),
        state,
    )


async def test_a_pod_with_the_longest_name_runs(ready_node: Node) -> None:
    wanted = pod()
    name = wanted["metadata"]["name"] = "n" * 253
    await ready_node.create(wanted)
    await ready_node.until_running(name)
