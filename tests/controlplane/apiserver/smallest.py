"""The smallest object of every kind that its schema allows, and what its rules want besides."""

import copy
from typing import Any

from podling.kube import schema, schema_table
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.schema_table import Field, Form
from tests.controlplane.apiserver import certificates
from tests.kube import every_field

VALUES: dict[Form, Any] = {
    **every_field.VALUES,
    Form.BOOLEAN: False,
    Form.FREE: {},
    Form.ANY: {},
    Form.MAP: {},
}
_TEMPLATE = {
    "metadata": {"labels": {"app": "a"}},
    "spec": {"containers": [{"name": "c", "image": "none"}]},
}
_WORKLOAD = {"spec": {"selector": {"matchLabels": {"app": "a"}}, "template": _TEMPLATE}}
_JOB = {
    "spec": {
        "template": {
            "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]}
        }
    }
}
_TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}

_VOLUME = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}}

_MATCH = {
    "resourceRules": [
        {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
    ]
}

_ROLE_REF = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}

NEEDED: dict[str, Object] = {
    "APIService": {
        "metadata": {"name": "v1.example.com"},
        "spec": {
            "group": "example.com",
            "version": "v1",
            "groupPriorityMinimum": 1,
            "versionPriority": 1,
        },
    },
    "CertificateSigningRequest": {
        "spec": {
            "request": certificates.ENCODED_REQUEST,
            "signerName": "example.com/a",
            "usages": ["client auth"],
        }
    },
    "ClusterTrustBundle": {"spec": {"trustBundle": certificates.AUTHORITY}},
    "MutatingAdmissionPolicyBinding": {"spec": {"policyName": "a"}},
    "DeviceTaintRule": {"spec": {"taint": {"key": "a", "effect": "NoSchedule"}}},
    "events.events.k8s.io": {
        "type": "Normal",
        "action": "a",
        "reason": "a",
        "reportingController": "a",
        "reportingInstance": "a",
    },
    "MutatingAdmissionPolicy": {
        "spec": {
            "matchConstraints": _MATCH,
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "[]"}}],
            "reinvocationPolicy": "Never",
        }
    },
    "PodCertificateRequest": {
        "spec": {
            "signerName": "example.com/a",
            "podName": "a",
            "podUID": "1",
            "serviceAccountName": "a",
            "serviceAccountUID": "2",
            "nodeName": "a",
            "nodeUID": "3",
            "maxExpirationSeconds": 3600,
            "stubPKCS10Request": certificates.REQUEST_CONTENT,
        }
    },
    "PriorityLevelConfiguration": {
        "spec": {"type": "Limited", "limited": {"limitResponse": {"type": "Reject"}}}
    },
    "ResourceSlice": {
        "spec": {
            "driver": "a",
            "allNodes": True,
            "pool": {"name": "a", "generation": 1, "resourceSliceCount": 1},
        }
    },
    "StorageVersionMigration": {"spec": {"resource": {"group": "", "resource": "pods"}}},
    "ValidatingAdmissionPolicy": {
        "spec": {"matchConstraints": _MATCH, "validations": [{"expression": "true"}]}
    },
    "ValidatingAdmissionPolicyBinding": {
        "spec": {"policyName": "a", "validationActions": ["Deny"]}
    },
    "CSIStorageCapacity": {"storageClassName": "a"},
    "PersistentVolume": {"spec": {**_VOLUME, "hostPath": {"path": "/a"}}},
    "PersistentVolumeClaim": {
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    },
    "VolumeAttachment": {
        "spec": {"attacher": "a", "nodeName": "a", "source": {"persistentVolumeName": "a"}}
    },
    "VolumeAttributesClass": {"driverName": "a", "parameters": {"a": "b"}},
    "ClusterRoleBinding": {"roleRef": _ROLE_REF},
    "CronJob": {"spec": {"schedule": "@daily", "jobTemplate": _JOB}},
    "DaemonSet": _WORKLOAD,
    "Deployment": _WORKLOAD,
    "EndpointSlice": {"addressType": "IPv4"},
    "IPAddress": {
        "metadata": {"name": "10.0.0.1"},
        "spec": {"parentRef": {"resource": "services", "name": "a"}},
    },
    "Ingress": {"spec": {"defaultBackend": {"service": {"name": "a", "port": {"number": 80}}}}},
    "IngressClass": {"spec": {"controller": "example.com/a"}},
    "HorizontalPodAutoscaler": {"spec": {"scaleTargetRef": _TARGET, "maxReplicas": 1}},
    "Job": _JOB,
    "Pod": {"spec": _TEMPLATE["spec"]},
    "PodTemplate": {"template": _TEMPLATE},
    "ReplicaSet": _WORKLOAD,
    "ServiceCIDR": {"spec": {"cidrs": ["10.0.0.0/24"]}},
    "ReplicationController": {"spec": {"template": _TEMPLATE}},
    "StatefulSet": _WORKLOAD,
    "RoleBinding": {"roleRef": _ROLE_REF},
    "Service": {"spec": {"ports": [{"port": 80}]}},
}
"""What validation demands though the schema does not, by the kind's name or its resource."""


def smallest(kind: Kind, name: str = "a") -> Object:
    """An object that can be created; a few kinds give it a name of their own."""
    obj: Object = _struct(schema.type_of(kind))
    obj |= {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": name}}
    obj.pop("status", None)
    return obj | copy.deepcopy(NEEDED.get(kind.kind, {}) | NEEDED.get(kind.resource, {}))


def _struct(type_name: str) -> Object:
    found = schema_table.find(type_name)
    return {name: _value(found.fields[name]) for name in found.required}


def _value(field: Field) -> Any:
    match field.form:
        case Form.STRUCT:
            return _struct(field.type_name)
        case Form.LIST:
            assert field.item is not None
            return [_value(field.item)]
        case Form.STRING if field.enum:
            return min(each for each in field.enum if each)
    return VALUES[field.form]
