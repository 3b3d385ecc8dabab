"""The API objects of SIG Storage: drivers, classes, attachments, volumes, claims, immutable
data.
"""

import uuid

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.operations import check_operations
from podling.tools.conformance.workloads import NOWHERE, container, pod

STORAGE = "/apis/storage.k8s.io/v1"


def check_lifecycle(kube: Client, collection: str, body: Json) -> None:
    """Create, get, patch, list and delete one object, then update another and delete its
    collection.
    """
    run = f"run-{uuid.uuid4().hex}"

    def create() -> str:
        made = kube.create(collection, {**body, "metadata": {"generateName": "conformance-"}})
        path = f"{collection}/{made['metadata']['name']}"
        assert kube.get(path)["metadata"]["uid"] == made["metadata"]["uid"]
        return path

    def found(state: str) -> list[str]:
        listed = kube.get(collection, labelSelector=f"{run}={state}")["items"]
        return [f"{collection}/{one['metadata']['name']}" for one in listed]

    first = create()
    assert (
        kube.patch(first, {"metadata": {"labels": {run: "patched"}}})["metadata"]["labels"][run]
        == "patched"
    )
    assert found("patched") == [first]
    kube.delete(first)
    eventually(lambda: not kube.exists(first), f"{first} is gone")
    second = create()
    kube.update_on_conflict(
        second, lambda one: one["metadata"].setdefault("labels", {}).update({run: "updated"})
    )
    assert found("updated") == [second]
    kube.delete(collection, labelSelector=f"{run}=updated")
    eventually(lambda: found("updated") == [], f"{second} is gone")


ATTACHMENT = {
    "attacher": "example.com",
    "nodeName": "none",
    "source": {"persistentVolumeName": "none"},
}


@upstream_cases(
    ("resource", "body"),
    (
        "[sig-storage] CSIInlineVolumes should run through the lifecycle of a CSIDriver [Conformance]",
        "csidrivers",
        {"spec": {"volumeLifecycleModes": ["Ephemeral"]}},
    ),
    (
        "[sig-storage] CSINodes CSI Conformance should run through the lifecycle of a csinode [Conformance]",
        "csinodes",
        {"spec": {"drivers": []}},
    ),
    (
        "[sig-storage] StorageClasses CSI Conformance should run through the lifecycle of a StorageClass [Conformance]",
        "storageclasses",
        {"provisioner": "example.com/none"},
    ),
    (
        "[sig-storage] VolumeAttachment Conformance should run through the lifecycle of a VolumeAttachment [Conformance]",
        "volumeattachments",
        {"spec": ATTACHMENT},
    ),
    (
        "[sig-storage] VolumeAttributesClass [FeatureGate:VolumeAttributesClass] should run through the lifecycle of a VolumeAttributesClass [Conformance]",
        "volumeattributesclasses",
        {"driverName": "example.com", "parameters": {"iops": "2"}},
    ),
    needs="A",
)
def test_lifecycles(kube: Client, resource: str, body: Json) -> None:
    check_lifecycle(kube, f"{STORAGE}/{resource}", body)


@pytest.mark.upstream(
    "[sig-storage] CSIStorageCapacity should support CSIStorageCapacities API operations [Conformance]",
    needs="A",
)
def test_storage_capacity(kube: Client, namespace: str) -> None:
    path = f"{STORAGE}/namespaces/{namespace}/csistoragecapacities"
    check_operations(
        kube,
        path,
        {"storageClassName": "a"},
        lambda word: {"metadata": {"annotations": {"word": word}}},
    )


@pytest.mark.upstream(
    "[sig-storage] VolumeAttachment Conformance should apply changes to a volumeattachment status [Conformance]",
    needs="A",
)
def test_volume_attachment_status(kube: Client, namespace: str) -> None:
    path = f"{STORAGE}/volumeattachments/{namespace}"
    kube.create(
        f"{STORAGE}/volumeattachments", {"metadata": {"name": namespace}, "spec": ATTACHMENT}
    )
    assert not kube.get(f"{path}/status").get("status", {}).get("attached")
    assert (
        kube.patch(f"{path}/status", {"status": {"attached": True}})["status"]["attached"] is True
    )
    updated = kube.update_on_conflict(
        path, lambda found: found["status"].update(attached=False), "/status"
    )
    assert updated["status"]["attached"] is False
    kube.delete(path)
    eventually(lambda: not kube.exists(path), "the attachment is gone")


@pytest.mark.upstream(
    "[sig-storage] CSIInlineVolumes should support CSIVolumeSource in Pod API [Conformance]",
    needs="A",
)
def test_inline_volumes(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    sources = [
        {"driver": "example.com"},
        {"driver": "example.com", "fsType": "ext4", "readOnly": True},
    ]
    volumes = [{"name": f"v{number}", "csi": source} for number, source in enumerate(sources)]
    mounts = [{"name": volume["name"], "mountPath": f"/mnt/{volume['name']}"} for volume in volumes]
    spec = pod(container(volumeMounts=mounts), volumes=volumes, **NOWHERE)
    kube.create(path, {"metadata": {"name": "a"}, "spec": spec})
    (found,) = kube.get(path)["items"]
    assert [volume["csi"] for volume in found["spec"]["volumes"] if "csi" in volume] == sources
    patched = kube.patch(f"{path}/a", {"metadata": {"annotations": {"patched": "true"}}})
    assert patched["metadata"]["annotations"]["patched"] == "true"
    kube.delete(f"{path}/a")
    eventually(lambda: not kube.exists(f"{path}/a"), "the pod is gone")


def create_volume(kube: Client, namespace: str, name: str) -> tuple[str, str]:
    """Create a volume and a claim that only it satisfies, wait until they bind, and return their
    paths.
    """
    common = {"storageClassName": namespace, "accessModes": ["ReadWriteOnce"]}
    source = {"driver": "example.com", "volumeHandle": "none"}
    spec = {
        **common,
        "capacity": {"storage": "2Gi"},
        "persistentVolumeReclaimPolicy": "Retain",
        "csi": source,
    }
    claimed = {**common, "resources": {"requests": {"storage": "1Gi"}}}
    claims = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims"
    labels = {"of": namespace}
    kube.create(
        "/api/v1/persistentvolumes",
        {"metadata": {"name": f"{namespace}-{name}", "labels": labels}, "spec": spec},
    )
    kube.create(claims, {"metadata": {"name": name, "labels": labels}, "spec": claimed})
    paths = f"/api/v1/persistentvolumes/{namespace}-{name}", f"{claims}/{name}"
    for path in paths:
        eventually(
            lambda path=path: kube.get(path)["status"].get("phase") == "Bound",
            f"{path} is bound",
            within=60,
        )
    return paths


@pytest.mark.upstream(
    "[sig-storage] PersistentVolumes CSI Conformance should run through the lifecycle of a PV and a PVC [Conformance]",
    needs="C",
)
def test_volume_and_claim(kube: Client, namespace: str) -> None:
    def label(path: str, word: str) -> None:
        if word == "patched":
            kube.patch(path, {"metadata": {"labels": {"word": word}}})
        else:
            kube.update_on_conflict(
                path, lambda found: found["metadata"]["labels"].update(word=word)
            )
        (found,) = kube.get(path.rpartition("/")[0], labelSelector=f"of={namespace},word={word}")[
            "items"
        ]
        assert path.endswith(f"/{found['metadata']['name']}")

    for word in ("patched", "updated"):
        volume, claim = create_volume(kube, namespace, word)
        for path in (claim, volume):
            label(path, word)
            if word == "patched":
                kube.delete(path)
            else:
                kube.delete(path.rpartition("/")[0], labelSelector=f"of={namespace}")
            eventually(lambda path=path: not kube.exists(path), f"{path} is gone")


@upstream_cases(
    "resource",
    (
        "[sig-storage] ConfigMap should be immutable if `immutable` field is set [Conformance]",
        "configmaps",
    ),
    (
        "[sig-storage] Secrets should be immutable if `immutable` field is set [Conformance]",
        "secrets",
    ),
    needs="A",
)
def test_immutable(kube: Client, namespace: str, resource: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/{resource}/a"
    kube.create(path.removesuffix("/a"), {"metadata": {"name": "a"}, "data": {"key": "b25l"}})
    kube.update_on_conflict(path, lambda found: found["data"].update(key="dHdv"))
    kube.update_on_conflict(path, lambda found: found.update(immutable=True))
    for change in ({"data": {"key": "b25l"}}, {"immutable": False}, {"immutable": None}):
        with pytest.raises(StatusError) as error:
            kube.patch(path, change)
        assert error.value.code == 422
    assert kube.get(path)["data"] == {"key": "dHdv"}
    kube.patch(path, {"metadata": {"labels": {"still": "works"}}})
    kube.delete(path)
    assert not kube.exists(path)


@pytest.mark.upstream(
    "[sig-storage] PersistentVolumes CSI Conformance should apply changes to a pv/pvc status [Conformance]",
    needs="C",
)
def test_status_of_volume_and_claim(kube: Client, namespace: str) -> None:
    volume, claim = create_volume(kube, namespace, "a")
    for word in ("patched", "updated"):
        condition = {"type": f"Status{word}", "status": "True", "reason": "E2E", "message": word}
        changes = {claim: {"conditions": [condition]}, volume: {"reason": "E2E", "message": word}}
        for path, change in changes.items():
            if word == "patched":
                kube.patch(f"{path}/status", {"status": change})
            else:
                kube.update_on_conflict(
                    path, lambda found, change=change: found["status"].update(change), "/status"
                )
        assert condition["type"] in [one["type"] for one in kube.get(claim)["status"]["conditions"]]
        assert kube.get(volume)["status"]["message"] == word
