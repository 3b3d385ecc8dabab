"""The pod lifecycle: creation, updates, generations, eviction and deletion."""

import ipaddress

import pytest

from podling.tools.conformance.client import Client, eventually
from podling.tools.conformance.containers import output, pods, start
from podling.tools.conformance.workloads import (
    IMAGE,
    OTHER_IMAGE,
    condition,
    container,
    history,
    is_ready,
    pod,
)

STUBBORN = container("trap '' TERM; while :; do sleep 1; done")
"""A container that ignores SIGTERM, so that its pod can be inspected while it is being deleted."""


@pytest.mark.upstream(
    "[sig-node] Pods should get a host IP [Conformance] [NodeConformance]", needs="S"
)
def test_host_ip(kube: Client, namespace: str) -> None:
    found = start(kube, namespace, "a", pod())
    node = kube.get(f"/api/v1/nodes/{found['spec']['nodeName']}")
    ipaddress.ip_address(found["status"]["hostIP"])  # or ValueError
    assert found["status"]["hostIP"] in [
        address["address"] for address in node["status"]["addresses"]
    ]


@pytest.mark.upstream(
    "[sig-node] Pods should be updated [Conformance] [NodeConformance]", needs="S"
)
def test_labels_updated(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod(), labels={"time": "now"})
    kube.update_on_conflict(
        f"{pods(namespace)}/a", lambda found: found["metadata"]["labels"].update(time="later")
    )
    (found,) = kube.get(pods(namespace), labelSelector="time=later")["items"]
    assert is_ready(found)
    assert kube.get(pods(namespace), labelSelector="time=now")["items"] == []


@pytest.mark.upstream(
    "[sig-node] Pods should allow activeDeadlineSeconds to be updated [Conformance] [NodeConformance]",
    needs="S",
)
def test_deadline(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod())
    kube.update_on_conflict(
        f"{pods(namespace)}/a", lambda found: found["spec"].update(activeDeadlineSeconds=2)
    )

    def look() -> bool:
        status = kube.get(f"{pods(namespace)}/a")["status"]
        assert (status["phase"], status.get("reason")) == ("Failed", "DeadlineExceeded"), status
        return True

    eventually(look, "the pod is over its deadline")


@pytest.mark.upstream("[sig-node] Pods should delete a collection of pods [Conformance]", needs="S")
def test_collection_deleted(kube: Client, namespace: str) -> None:
    for name in ("a", "b", "c"):
        kube.create(
            pods(namespace), {"metadata": {"name": name, "labels": {"type": "test"}}, "spec": pod()}
        )
    assert len(kube.get(pods(namespace), labelSelector="type=test")["items"]) == 3
    kube.delete(pods(namespace), labelSelector="type=test")
    eventually(
        lambda: not kube.get(pods(namespace), labelSelector="type=test")["items"], "all are gone"
    )


@pytest.mark.upstream("[sig-node] Pods should patch a pod status [Conformance]", needs="S")
def test_status_patched(kube: Client, namespace: str) -> None:
    start(kube, namespace, "a", pod())
    said = {"message": "Patched by a test", "reason": "E2E"}
    assert (
        kube.patch(f"{pods(namespace)}/a/status", {"status": said}, "strategic")["status"].items()
        >= said.items()
    )


@pytest.mark.upstream(
    "[sig-node] Pods should run through the lifecycle of Pods and PodStatus [Conformance]",
    needs="S",
)
def test_lifecycle_with_status(kube: Client, namespace: str) -> None:
    since = start(kube, namespace, "a", pod(), labels={"static": "true"})
    changed = {"containers": [{"name": "main", "image": OTHER_IMAGE}]}
    patch = {"metadata": {"labels": {"word": "patched"}}, "spec": changed}
    patched = kube.patch(f"{pods(namespace)}/a", patch, "strategic")
    assert patched["metadata"]["labels"] == {"static": "true", "word": "patched"}
    assert patched["spec"]["containers"][0]["image"] == OTHER_IMAGE

    reported = {"type": "example.com/reported", "status": "False"}
    path = f"{pods(namespace)}/a"
    kube.update_on_conflict(
        path, lambda found: found["status"]["conditions"].append(reported), sub="/status"
    )
    assert condition(kube.get(f"{path}/status"), reported["type"])["status"] == "False"
    kube.delete(pods(namespace), labelSelector="static=true")
    events = history(kube, pods(namespace), since, lambda event: event["type"] == "DELETED")
    assert any(condition(event["object"], reported["type"]) for event in events)


@pytest.mark.upstream(
    "[sig-node] Pods should contain environment variables for services [Conformance] [NodeConformance]",
    needs="P",
)
def test_variables_of_services(kube: Client, namespace: str) -> None:
    ports = [{"port": 8765, "targetPort": 8080}]
    spec = {"ports": ports, "selector": {"name": "server"}}
    made = kube.create(
        f"/api/v1/namespaces/{namespace}/services",
        {"metadata": {"name": "fooservice"}, "spec": spec},
    )
    address = made["spec"]["clusterIP"]
    wanted = {
        f"FOOSERVICE_SERVICE_HOST={address}",
        "FOOSERVICE_SERVICE_PORT=8765",
        f"FOOSERVICE_PORT=tcp://{address}:8765",
        f"FOOSERVICE_PORT_8765_TCP=tcp://{address}:8765",
        "FOOSERVICE_PORT_8765_TCP_PROTO=tcp",
        "FOOSERVICE_PORT_8765_TCP_PORT=8765",
        f"FOOSERVICE_PORT_8765_TCP_ADDR={address}",
    }

    eventually(  # a node may learn of the service a moment later
        lambda: wanted <= set(output(kube, namespace, container("env")).splitlines()),
        "all variables",
        within=60,
    )


@pytest.mark.upstream(
    "[sig-node] Pods Extended (pod generation) Pod Generation pod generation should start at 1 and increment per update [MinimumKubeletVersion:1.34] [Conformance]",
    needs="S",
)
def test_generation(kube: Client, namespace: str) -> None:
    path = f"{pods(namespace)}/a"
    first = {"name": "first", "image": IMAGE, "command": ["true"]}
    assert start(kube, namespace, "a", pod(initContainers=[first]))["metadata"]["generation"] == 1
    toleration = {"key": "example.com/a", "operator": "Equal", "value": "b", "effect": "NoSchedule"}
    generation = 1
    for counts, change in (
        (False, lambda found: None),
        (True, lambda found: found["spec"].setdefault("tolerations", []).append(toleration)),
        (True, lambda found: found["spec"].update(activeDeadlineSeconds=5000)),
        (True, lambda found: found["spec"]["containers"][0].update(image=OTHER_IMAGE)),
        (True, lambda found: found["spec"]["initContainers"][0].update(image=OTHER_IMAGE)),
        (False, lambda found: found["metadata"].update(annotations={"a": "b"})),
        (False, lambda found: found["metadata"].update(generation=1)),
    ):
        generation += counts
        assert kube.update_on_conflict(path, change)["metadata"]["generation"] == generation
    eventually(
        lambda: kube.get(path)["status"]["observedGeneration"] == generation,
        "the node has seen the last change",
    )


@pytest.mark.upstream(
    "[sig-node] Pods Extended (pod generation) Pod Generation custom-set generation on new pods and graceful delete [Conformance]",
    needs="S",
)
def test_generation_of_a_pod_that_is_deleted(kube: Client, namespace: str) -> None:
    assert start(kube, namespace, "a", pod(STUBBORN), generation=100)["metadata"]["generation"] == 1
    kube.delete(f"{pods(namespace)}/a", gracePeriodSeconds=60)
    assert kube.get(f"{pods(namespace)}/a")["metadata"]["generation"] == 2
    kube.delete(f"{pods(namespace)}/a", gracePeriodSeconds=0)


@pytest.mark.upstream(
    "[sig-node] Pods Extended (pod generation) Pod Generation issue 500 podspec updates and verify generation and observedGeneration eventually converge [MinimumKubeletVersion:1.34] [Conformance]",
    needs="S",
)
def test_generation_of_500(kube: Client, namespace: str) -> None:
    path = f"{pods(namespace)}/a"
    start(kube, namespace, "a", pod())
    for left in range(499):
        kube.patch(path, {"spec": {"activeDeadlineSeconds": 5000 - left}})
    assert kube.get(path)["metadata"]["generation"] == 500
    eventually(
        lambda: kube.get(path)["status"]["observedGeneration"] == 500,
        "the node has seen the last change",
    )


@pytest.mark.upstream(
    "[sig-node] Pods should be submitted and removed [Conformance] [NodeConformance]", needs="S"
)
def test_submitted_and_removed(kube: Client, namespace: str) -> None:
    ours, path = {"labelSelector": f"of={namespace}"}, f"{pods(namespace)}/a"
    since = kube.get(pods(namespace), **ours)
    assert since["items"] == []
    start(kube, namespace, "a", pod(), labels={"of": namespace})
    kube.delete(path, gracePeriodSeconds=30)
    events = history(kube, pods(namespace), since, lambda event: event["type"] == "DELETED", **ours)
    assert events[0]["type"] == "ADDED"
    assert "deletionTimestamp" in events[-1]["object"]["metadata"]
    assert kube.get(pods(namespace), **ours)["items"] == []
