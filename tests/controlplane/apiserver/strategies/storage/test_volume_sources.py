"""The in-tree volume drivers, in a pod and in a PersistentVolume."""

import pytest

from podling.kube.kinds import PERSISTENT_VOLUME, POD, VOLUME_ATTACHMENT
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.scenarios.specs import claim
from tests.controlplane.apiserver.strategies.trying import refusals

IQN = "iqn.2001-04.com.example:a"
ISCSI = {"targetPortal": "a", "iqn": IQN}
DISK = {"diskName": "a", "diskURI": "https://a"}
QUOBYTE = {"registry": "a:1,[::1]:2", "volume": "a"}
VOLUME = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}}


def in_pod(driver: str, source: Object) -> list[str]:
    return refusals(POD, {"spec.volumes": [{"name": "a", driver: source}]})


def in_volume(driver: str, source: Object) -> list[str]:
    return refusals(PERSISTENT_VOLUME, {"spec": {**VOLUME, driver: source}})


@pytest.mark.parametrize(
    ("driver", "valid", "change", "expected"),
    [
        ("azureDisk", DISK, {"kind": "Managed"}, ".azureDisk.diskURI: Unsupported value"),
        ("azureDisk", DISK, {"diskURI": "a"}, 'supported values: "https://{account-name}.blob'),
        ("fc", {"targetWWNs": ["a"], "lun": 0}, {"lun": 256}, ".fc.lun: Invalid value: 256"),
        ("flexVolume", {"driver": "a"}, {"options": {"K8s.io/a": ""}}, "namespaces are reserved"),
        ("flocker", {"datasetName": "a"}, {"datasetName": "a/b"}, "must not contain '/'"),
        ("gcePersistentDisk", {"pdName": "a"}, {"partition": -1}, ".persistentDisk.partition: "),
        ("iscsi", ISCSI, {"initiatorName": ""}, '.iscsi.initiatorname: Invalid value: ""'),
        ("iscsi", ISCSI, {"initiatorName": IQN, "targetPortal": "a" * 64}, "Total length of"),
        ("quobyte", QUOBYTE, {"registry": "a:1,b"}, "must be a host:port pair"),
        ("quobyte", QUOBYTE, {"tenant": "a" * 65}, ".quobyte.tenant: Required value"),
        ("storageos", {"volumeName": "a"}, {"volumeNamespace": "A"}, ".volumeNamespace: Invalid"),
    ],
)
def test_rules_for_both(driver: str, valid: Object, change: Object, expected: str) -> None:
    for validate in (in_pod, in_volume):
        assert validate(driver, valid) == []
        [error] = validate(driver, valid | change)
        assert expected in error


def test_the_claim_of_an_ephemeral_volume_has_no_name_or_user_of_its_own() -> None:
    template = {"metadata": {"name": "b"}, "spec": claim()}
    volumes = [
        {"name": "data", "ephemeral": {"volumeClaimTemplate": template}},
        {"name": "again", "persistentVolumeClaim": {"claimName": "a-data"}},
    ]
    named, used = refusals(POD, {"metadata.name": "a", "spec.volumes": volumes})
    assert named.endswith("volumeClaimTemplate.metadata.name: Forbidden: cannot be set")
    assert used.endswith("must not reference a PVC that gets created for an ephemeral volume")


def test_an_inline_volume_is_validated_as_a_volume_without_capacity() -> None:
    source = {"inlineVolumeSpec": {**VOLUME, "csi": {"driver": "a"}}}
    capacity, handle = refusals(VOLUME_ATTACHMENT, {"spec.source": source})
    assert capacity.endswith("may not be specified in the context of inline volumes")
    assert handle.endswith("csi.volumeHandle: Required value")
