"""Columns of kinds whose cells are fields, as `kubectl get` shows them."""

from typing import Any

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from tests.controlplane.apiserver.tables.rows import show

GI = {"storage": "1Gi"}
RULES = [{"host": host} for host in ("a", "b", "c", "d", "e")]
ADDRESSES = [{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]


@pytest.mark.parametrize(
    ("kind", "fields", "shown"),
    [
        (
            kinds.PERSISTENT_VOLUME,
            {
                "spec": {
                    "capacity": GI,
                    "accessModes": ["ReadWriteMany", "ReadWriteOnce"],
                    "persistentVolumeReclaimPolicy": "Retain",
                    "claimRef": {"namespace": "default", "name": "data"},
                    "storageClassName": "fast",
                    "volumeMode": "Filesystem",
                },
                "status": {"phase": "Bound"},
            },
            "x|1Gi|RWO,RWX|Retain|Bound|default/data|fast|<unset>||90s|Filesystem",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {"spec": {"resources": {"requests": GI}}, "status": {"phase": "Pending"}},
            "x|Pending|||||<unset>|90s|<unset>",
        ),
        (
            kinds.PERSISTENT_VOLUME_CLAIM,
            {
                "spec": {"volumeName": "pv", "storageClassName": "fast"},
                "status": {"phase": "Bound", "capacity": GI, "accessModes": ["ReadWriteOncePod"]},
            },
            "x|Bound|pv|1Gi|RWOP|fast|<unset>|90s|<unset>",
        ),
        (kinds.STORAGE_CLASS, {"provisioner": "a/b"}, "x|a/b|Delete|Immediate|False|90s"),
        (
            kinds.CSI_DRIVER,
            {
                "spec": {
                    "tokenRequests": [{"audience": "a"}],
                    "volumeLifecycleModes": ["Persistent"],
                }
            },
            "x|True|False|False|a|False|Persistent|90s",
        ),
        (
            kinds.INGRESS,
            {
                "spec": {"rules": RULES, "tls": [{}], "ingressClassName": "nginx"},
                "status": {"loadBalancer": {"ingress": [{"ip": "10.0.0.9"}]}},
            },
            "x|nginx|a,b,c + 2 more...|10.0.0.9|80, 443|90s",
        ),
        (kinds.INGRESS, {"spec": {}}, "x|<none>|*||80|90s"),
        (
            kinds.INGRESS_CLASS,
            {
                "spec": {
                    "controller": "a/b",
                    "parameters": {"apiGroup": "c.d", "kind": "K", "name": "n"},
                }
            },
            "x|a/b|K.c.d/n|90s",
        ),
        (
            kinds.NETWORK_POLICY,
            {"spec": {"podSelector": {"matchLabels": {"app": "web"}}}},
            "x|app=web|90s",
        ),
        (kinds.NETWORK_POLICY, {"spec": {"podSelector": {}}}, "x|<none>|90s"),
        (
            kinds.ENDPOINTS,
            {"subsets": [{"addresses": ADDRESSES, "ports": [{"port": 80}, {"port": 81}]}]},
            "x|10.0.0.1:80,10.0.0.2:80,10.0.0.1:81 + 1 more...|90s",
        ),
        (
            kinds.IP_ADDRESS,
            {"spec": {"parentRef": {"resource": "services", "namespace": "a", "name": "b"}}},
            "x|services/a/b",
        ),
        (
            kinds.CERTIFICATE_SIGNING_REQUEST,
            {
                "spec": {"signerName": "a.b/c", "username": "ann", "expirationSeconds": 3600},
                "status": {"conditions": [{"type": "Approved"}], "certificate": "YQ=="},
            },
            "x|90s|a.b/c|ann|60m|Approved,Issued",
        ),
        (
            kinds.VALIDATING_ADMISSION_POLICY_BINDING,
            {"spec": {"policyName": "p", "paramRef": {"name": "n"}}},
            "x|p|*/n|90s",
        ),
        (
            kinds.PRIORITY_LEVEL_CONFIGURATION,
            {"spec": {"type": "Limited", "limited": {"nominalConcurrencyShares": 0}}},
            "x|Limited|0|<none>|<none>|<none>|90s",
        ),
        (
            kinds.API_SERVICE,
            {
                "spec": {"service": {"namespace": "a", "name": "b"}},
                "status": {
                    "conditions": [{"type": "Available", "status": "False", "reason": "Gone"}]
                },
            },
            "x|a/b|False (Gone)|90s",
        ),
        (
            kinds.RESOURCE_CLAIM,
            {"status": {"allocation": {}, "reservedFor": [{"uid": "1"}]}},
            "x|allocated,reserved|90s",
        ),
        (
            kinds.DEVICE_TAINT_RULE,
            {"spec": {"taint": {"key": "k", "effect": "None"}}},
            "x|k||None||90s",
        ),
        (kinds.STORAGE_VERSION_MIGRATION, {"spec": {"resource": {"resource": "a"}}}, "x|a|Unknown"),
    ],
    ids=lambda found: found.kind if isinstance(found, Kind) else "",
)
def test_a_row_shows_what_the_object_says(kind: Kind, fields: dict[str, Any], shown: str) -> None:
    assert "|".join(str(cell) for cell in show(kind, **fields).values()) == shown


def test_a_default_class_is_marked() -> None:
    for kind, group in ((kinds.STORAGE_CLASS, "storage"), (kinds.INGRESS_CLASS, "ingress")):
        annotations = {f"{group}class.kubernetes.io/is-default-class": "true"}
        row = show(kind, metadata={"name": "x", "annotations": annotations})
        assert row["Name"] == "x (default)"
