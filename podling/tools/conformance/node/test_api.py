"""The API objects of SIG Node: nodes, leases, pod templates, runtime classes, devices and pods."""

import contextlib
import uuid
from collections.abc import Iterator

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.operations import check_operations, labelled
from podling.tools.conformance.workloads import NOWHERE, condition, container, pod, template

RUNTIME_CLASSES = "/apis/node.k8s.io/v1/runtimeclasses"


@pytest.mark.upstream("[sig-node] Lease lease API should be available [Conformance]", needs="A")
def test_leases(kube: Client, namespace: str) -> None:
    path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
    when = "2026-01-01T00:00:00.000000Z"
    spec = {
        "holderIdentity": "a",
        "leaseDurationSeconds": 30,
        "acquireTime": when,
        "renewTime": when,
        "leaseTransitions": 0,
    }
    kube.create(path, {"metadata": {"name": "first"}, "spec": spec})
    assert kube.get(f"{path}/first")["spec"] == spec
    spec = {
        **spec,
        "holderIdentity": "b",
        "leaseTransitions": 1,
        "renewTime": "2026-01-01T00:00:09.000001Z",
    }
    kube.update_on_conflict(f"{path}/first", lambda found: found.update(spec=spec))
    assert kube.get(f"{path}/first")["spec"] == spec
    kube.patch(f"{path}/first", {"spec": {"holderIdentity": "c"}}, "strategic")
    assert kube.get(f"{path}/first")["spec"] == {**spec, "holderIdentity": "c"}

    kube.create(path, {"metadata": {"name": "second", "labels": {"second": "yes"}}, "spec": spec})
    assert kube.names(path) == ["first", "second"]
    kube.delete(path, labelSelector="second=yes")
    assert kube.names(path) == ["first"]
    kube.delete(f"{path}/first")
    assert not kube.exists(f"{path}/first")


@pytest.mark.upstream(
    "[sig-node] Node Lifecycle should run through the lifecycle of a node [Conformance]", needs="A"
)
@pytest.mark.serial  # The DaemonSet tests would expect a pod on this node.
def test_node(kube: Client) -> None:
    name = f"conformance-{uuid.uuid4().hex[:8]}"
    path = f"/api/v1/nodes/{name}"
    ready = {"type": "Ready", "status": "True", "reason": "E2E", "message": "Set by a test"}
    status = {"phase": "Running", "conditions": [ready]}
    made = kube.create(
        "/api/v1/nodes",
        {"metadata": {"name": name}, "spec": {"unschedulable": True}, "status": status},
    )
    assert kube.get(path)["metadata"]["uid"] == made["metadata"]["uid"]
    patched = kube.patch(path, {"metadata": {"labels": {name: "patched"}}}, "strategic")
    assert int(patched["metadata"]["resourceVersion"]) > int(made["metadata"]["resourceVersion"])
    assert kube.names("/api/v1/nodes", labelSelector=f"{name}=patched") == [name]
    updated = kube.update_on_conflict(
        path, lambda found: found["metadata"]["labels"].update({name: "updated"})
    )
    assert updated["metadata"]["labels"][name] == "updated"
    kube.delete(path)
    eventually(lambda: not kube.exists(path), "the node is gone")


@pytest.mark.upstream(
    "[sig-node] PodTemplates should run the lifecycle of PodTemplates [Conformance]", needs="A"
)
def test_pod_template(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/podtemplates"
    kube.create(
        path,
        {
            "metadata": {"name": "a", "labels": {"of": namespace}},
            "template": template({"app": "a"}),
        },
    )
    kube.patch(f"{path}/a", labelled("patched"), "strategic")
    assert kube.get(f"{path}/a")["metadata"]["labels"] == {"of": namespace, "word": "patched"}
    assert kube.names("/api/v1/podtemplates", labelSelector=f"of={namespace},word=patched") == ["a"]
    kube.delete(f"{path}/a")
    assert kube.names("/api/v1/podtemplates", labelSelector=f"of={namespace}") == []


@pytest.mark.upstream(
    "[sig-node] PodTemplates should delete a collection of pod templates [Conformance]", needs="A"
)
def test_pod_templates_deleted(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/podtemplates"
    for name in ("a", "b", "c"):
        labels = {"set": "true"} if name != "c" else {}
        kube.create(
            path,
            {"metadata": {"name": name, "labels": labels}, "template": template({"app": name})},
        )
    assert kube.names(path, labelSelector="set=true") == ["a", "b"]
    kube.delete(path, labelSelector="set=true")
    assert kube.names(path) == ["c"]


@contextlib.contextmanager
def runtime_class(kube: Client, **fields: object) -> Iterator[str]:
    made = kube.create(
        RUNTIME_CLASSES, {"metadata": {"generateName": "conformance-"}, "handler": "a", **fields}
    )
    name = made["metadata"]["name"]
    try:
        yield name
    finally:
        if kube.exists(f"{RUNTIME_CLASSES}/{name}"):
            kube.delete(f"{RUNTIME_CLASSES}/{name}")


def check_rejected(kube: Client, namespace: str, name: str) -> None:
    """Check that a pod with a nonexistent RuntimeClass is rejected, allowing for the server's cache
    lag.
    """

    def look() -> bool:
        body = {"metadata": {"generateName": "a-"}, "spec": pod(runtimeClassName=name, **NOWHERE)}
        return kube.request("POST", f"/api/v1/namespaces/{namespace}/pods", body).status == 403

    eventually(look, f"a pod of {name} is forbidden")


@pytest.mark.upstream(
    "[sig-node] RuntimeClass should reject a Pod requesting a non-existent RuntimeClass [Conformance] [NodeConformance]",
    needs="A",
)
def test_unknown_runtime_class(kube: Client, namespace: str) -> None:
    check_rejected(kube, namespace, f"{namespace}-unknown")


@pytest.mark.upstream(
    "[sig-node] RuntimeClass should reject a Pod requesting a deleted RuntimeClass [Conformance] [NodeConformance]",
    needs="A",
)
def test_deleted_runtime_class(kube: Client, namespace: str) -> None:
    with runtime_class(kube) as name:
        kube.delete(f"{RUNTIME_CLASSES}/{name}")
        check_rejected(kube, namespace, name)


@upstream_cases(
    "overhead",
    (
        "[sig-node] RuntimeClass should schedule a Pod requesting a RuntimeClass without PodOverhead [Conformance] [NodeConformance]",
        {},
    ),
    (
        "[sig-node] RuntimeClass should schedule a Pod requesting a RuntimeClass and initialize its Overhead [Conformance] [NodeConformance]",
        {"cpu": "10m", "memory": "1Mi"},
    ),
    needs="S",
)
def test_pod_of_a_runtime_class(kube: Client, namespace: str, overhead: Json) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    with runtime_class(kube, **({"overhead": {"podFixed": overhead}} if overhead else {})) as name:
        eventually(
            lambda: kube.create(
                path, {"metadata": {"name": "a"}, "spec": pod(runtimeClassName=name)}
            ),
            "the runtime class is known",
        )
        eventually(
            lambda: condition(kube.get(f"{path}/a"), "PodScheduled").get("status") == "True",
            "it is scheduled",
        )
        assert kube.get(f"{path}/a")["spec"].get("overhead", {}) == overhead


DEVICES = {"requests": [{"name": "a", "exactly": {"deviceClassName": "conformance.example.com"}}]}
POOL = {"name": "a", "generation": 1, "resourceSliceCount": 1}
DRIVER, TAINT = {"driver": "a.example.com"}, {"key": "example.com/a", "effect": "NoSchedule"}


@upstream_cases(
    ("resource", "spec"),
    (
        "[sig-node] [DRA] CRUD Tests resource.k8s.io/v1 DeviceClass [Conformance]",
        "deviceclasses",
        {"selectors": [{"cel": {"expression": "true"}}]},
    ),
    (
        "[sig-node] [DRA] CRUD Tests resource.k8s.io/v1 DeviceTaintRule [Conformance]",
        "devicetaintrules",
        {"deviceSelector": DRIVER, "taint": TAINT},
    ),
    (
        "[sig-node] [DRA] CRUD Tests resource.k8s.io/v1 ResourceClaim [Conformance]",
        "resourceclaims",
        {"devices": DEVICES},
    ),
    (
        "[sig-node] [DRA] CRUD Tests resource.k8s.io/v1 ResourceClaimTemplate [Conformance]",
        "resourceclaimtemplates",
        {"spec": {"devices": DEVICES}},
    ),
    (
        "[sig-node] [DRA] CRUD Tests resource.k8s.io/v1 ResourceSlice [Conformance]",
        "resourceslices",
        {**DRIVER, "pool": POOL, "allNodes": True},
    ),
    needs="A",
)
def test_devices(kube: Client, namespace: str, resource: str, spec: Json) -> None:
    within = f"namespaces/{namespace}/" if resource.startswith("resourceclaim") else ""
    check_operations(kube, f"/apis/resource.k8s.io/v1/{within}{resource}", {"spec": spec}, labelled)


@pytest.mark.upstream(
    "[sig-node] Pods Extended Pods Set QOS Class should be set on Pods with matching resource requests and limits for memory and cpu [Conformance]",
    needs="A",
)
def test_quality_of_service(kube: Client, namespace: str) -> None:
    same = {"cpu": "100m", "memory": "100Mi"}
    spec = pod(container(resources={"requests": same, "limits": same}), **NOWHERE)
    made = kube.create(
        f"/api/v1/namespaces/{namespace}/pods", {"metadata": {"name": "a"}, "spec": spec}
    )
    assert made["status"]["qosClass"] == "Guaranteed"


@pytest.mark.upstream(
    "[sig-node] Sysctls [LinuxOnly] should reject invalid sysctls [Conformance] [NodeConformance]",
    needs="A",
)
def test_names_of_sysctls(kube: Client, namespace: str) -> None:
    good, bad = ["kernel.shmmax", "safe-and-unsafe"], ["foo-", "bar.."]
    sysctls = [{"name": name, "value": "100000000"} for name in good + bad]
    spec = pod(securityContext={"sysctls": sysctls}, **NOWHERE)
    with pytest.raises(StatusError) as error:
        kube.create(
            f"/api/v1/namespaces/{namespace}/pods", {"metadata": {"name": "a"}, "spec": spec}
        )
    assert error.value.code == 422
    assert all(f'Invalid value: "{name}"' in error.value.message for name in bad)
    assert not any(name in error.value.message for name in good)


@pytest.mark.upstream(
    "[sig-node] PodTemplates should replace a pod template [Conformance]", needs="A"
)
def test_pod_template_replaced(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/podtemplates"
    kube.create(path, {"metadata": {"name": "a"}, "template": template({"app": "a"})})
    updated = kube.update_on_conflict(
        f"{path}/a", lambda found: found["metadata"].update(annotations={"updated": "true"})
    )
    assert updated["metadata"]["annotations"] == {"updated": "true"}


@pytest.mark.upstream(
    "[sig-node] RuntimeClass should support RuntimeClasses API operations [Conformance]", needs="A"
)
def test_runtime_classes(kube: Client) -> None:
    check_operations(kube, RUNTIME_CLASSES, {"handler": "a"}, labelled)
