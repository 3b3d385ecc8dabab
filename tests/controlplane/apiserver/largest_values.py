"""What the schema does not say: which values are valid, and which fields exclude each other."""

from base64 import b64encode
from typing import Any

from podling.kube.feature_gates import DISABLED_FIELDS
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver import certificates
from tests.kube.every_field import Alternatives

_RESOURCES = {"cpu": "1", "memory": "1Gi"}
_SELECTOR = {
    "matchLabels": {"a": "a"},
    "matchExpressions": [{"key": "b", "operator": "NotIn", "values": ["a"]}],
}
_DISKS = (
    "csi", "awsElasticBlockStore", "azureDisk", "azureFile", "cephfs", "cinder", "fc", "flexVolume",
    "flocker", "gcePersistentDisk", "glusterfs", "hostPath", "iscsi", "nfs", "photonPersistentDisk",
    "portworxVolume", "quobyte", "rbd", "scaleIO", "storageos", "vsphereVolume",
)  # fmt: skip

ONE_OF: dict[str, Alternatives] = {
    "DeviceAttribute": ("bool", "int", "string", "version"),
    "DeviceRequest": ("exactly", "firstAvailable"),
    "DownwardAPIVolumeFile": ("fieldRef", "resourceFieldRef"),
    "EnvFromSource": ("configMapRef", "secretRef"),
    "EnvVar": ("value", "valueFrom"),
    "EnvVarSource": (
        "configMapKeyRef", "fieldRef", "fileKeyRef", "resourceFieldRef", "secretKeyRef",
    ),
    "FCVolumeSource": ("targetWWNs", "wwids"),
    "FlockerVolumeSource": ("datasetName", "datasetUUID"),
    "IngressBackend": ("service", "resource"),
    "LifecycleHandler": ("exec", "httpGet", "sleep"),
    "NetworkPolicyPeer": ("ipBlock", ("namespaceSelector", "podSelector")),
    "PersistentVolumeSpec": (*_DISKS, "local"),
    "PodResourceClaim": ("resourceClaimName", "resourceClaimTemplateName"),
    "PolicyRule": (("apiGroups", "resources", "resourceNames"), "nonResourceURLs"),
    "PriorityLevelConfigurationSpec": ("limited", "exempt"),
    "Probe": ("exec", "grpc", "httpGet", "tcpSocket"),
    "ResourceSliceSpec": ("devices", "sharedCounters"),
    "ServiceBackendPort": ("name", "number"),
    "Volume": (
        *_DISKS, "configMap", "downwardAPI", "emptyDir", "ephemeral", "gitRepo", "image",
        "persistentVolumeClaim", "projected", "secret",
    ),
    "VolumeAttachmentSource": ("inlineVolumeSpec", "persistentVolumeName"),
    "WebhookClientConfig": ("service", "url"),
}  # fmt: skip

LEFT_OUT = frozenset(
    {
        # The server's own
        "ObjectMeta.creationTimestamp", "ObjectMeta.deletionGracePeriodSeconds",
        "ObjectMeta.deletionTimestamp", "ObjectMeta.generateName", "ObjectMeta.generation",
        "ObjectMeta.managedFields", "ObjectMeta.namespace", "ObjectMeta.resourceVersion",
        "ObjectMeta.selfLink", "ObjectMeta.uid", "Endpoint.deprecatedTopology",
        # Excluded by another field
        "ClusterTrustBundleProjection.name", "DeviceConstraint.distinctAttribute",
        "Device.allNodes", "Device.nodeName", "Device.nodeSelector",
        "ParamRef.selector", "PersistentVolumeClaimSpec.dataSource",
        "PodDisruptionBudgetSpec.minAvailable", "PodSecurityContext.windowsOptions",
        "PodSpec.hostUsers", "PodSpec.hostnameOverride", "PodSpec.shareProcessNamespace",
        "ResourceSliceSpec.nodeName", "ResourceSliceSpec.nodeSelector",
        "ResourceSliceSpec.perDeviceNodeSelection", "RollingUpdateDaemonSet.maxSurge",
        "SecurityContext.windowsOptions", "VolumeMount.subPathExpr",
        # Of few kinds only, or never given at the creation
        "ExactDeviceRequest.adminAccess", "LifecycleHandler.tcpSocket",
        "PodSpec.activeDeadlineSeconds", "PodSpec.ephemeralContainers", "PodSpec.nodeName",
        # Dropped
        *(
            f"{type_name.rpartition('.')[2]}.{field}"
            for type_name, fields in DISABLED_FIELDS.items()
            for field in fields
        ),
    }
)  # fmt: skip

_PROJECTED = [
    {"configMap": {"name": "a", "optional": True, "items": [{"key": "a", "path": "a", "mode": 1}]}},
    {"secret": {"name": "a", "optional": True, "items": [{"key": "a", "path": "b", "mode": 1}]}},
    {"serviceAccountToken": {"audience": "a", "expirationSeconds": 600, "path": "c"}},
    {"downwardAPI": {"items": [{"path": "d", "fieldRef": {"fieldPath": "metadata.name"}}]}},
    {"clusterTrustBundle": {"name": "a", "optional": True, "path": "e"}},
    {
        "podCertificate": {
            "signerName": "example.com/a",
            "keyType": "RSA3072",
            "keyPath": "f",
            "certificateChainPath": "g",
            "maxExpirationSeconds": 3600,
            "userAnnotations": {"example.com/a": "a"},
        }
    },
]
_AVERAGE = {"type": "AverageValue", "averageValue": "1"}
_METRIC = {"name": "a", "selector": _SELECTOR}
_METRICS = [
    {
        "type": "Resource",
        "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}},
    },
    {
        "type": "ContainerResource",
        "containerResource": {"name": "cpu", "container": "a", "target": _AVERAGE},
    },
    {"type": "Pods", "pods": {"metric": _METRIC, "target": _AVERAGE}},
    {
        "type": "Object",
        "object": {
            "describedObject": {"apiVersion": "v1", "kind": "Service", "name": "a"},
            "metric": _METRIC,
            "target": {"type": "Value", "value": "1"},
        },
    },
    {
        "type": "External",
        "external": {"metric": _METRIC, "target": {"type": "Value", "value": "1"}},
    },
]
_SUBJECTS = [
    {"kind": "User", "user": {"name": "a"}},
    {"kind": "Group", "group": {"name": "a"}},
    {"kind": "ServiceAccount", "serviceAccount": {"name": "a", "namespace": "a"}},
]
_SCHEMA = {
    "type": "object",
    "description": "a",
    "properties": {
        "spec": {
            "type": "object",
            "required": ["size"],
            "x-kubernetes-validations": [
                {
                    "rule": "self.size > 0",
                    "message": "a",
                    "messageExpression": "'a'",
                    "reason": "FieldValueInvalid",
                    "fieldPath": ".size",
                }
            ],
            "properties": {
                "choice": {
                    "type": "string",
                    "allOf": [{"maxLength": 3}],
                    "anyOf": [{"minLength": 1}],
                    "oneOf": [{"pattern": "^a"}],
                    "not": {"pattern": "^b"},
                },
                "color": {
                    "type": "string",
                    "title": "a",
                    "enum": ["a", "b"],
                    "maxLength": 5,
                    "minLength": 1,
                    "nullable": True,
                    "pattern": "^[a-z]$",
                },
                "embedded": {
                    "type": "object",
                    "x-kubernetes-embedded-resource": True,
                    "x-kubernetes-preserve-unknown-fields": True,
                },
                "list": {
                    "type": "array",
                    "maxItems": 4,
                    "minItems": 1,
                    "x-kubernetes-list-type": "map",
                    "x-kubernetes-list-map-keys": ["k"],
                    "items": {
                        "type": "object",
                        "required": ["k"],
                        "properties": {"k": {"type": "string"}},
                    },
                },
                "map": {
                    "type": "object",
                    "maxProperties": 4,
                    "minProperties": 1,
                    "x-kubernetes-map-type": "atomic",
                    "additionalProperties": {"type": "string"},
                },
                "port": {"x-kubernetes-int-or-string": True},
                "replicas": {"type": "integer"},
                "size": {
                    "type": "integer",
                    "format": "int32",
                    "default": 1,
                    "exclusiveMaximum": True,
                    "maximum": 10,
                    "minimum": 0,
                    "multipleOf": 1,
                },
            },
        },
        "status": {
            "type": "object",
            "properties": {"replicas": {"type": "integer"}, "selector": {"type": "string"}},
        },
    },
}

VALUES: dict[str, Any] = {
    "accessModes": ["ReadWriteOnce"],
    "admissionReviewVersions": ["v1"],
    "allocationMode": "ExactCount",
    "apiGroup": "rbac.authorization.k8s.io",
    "bindingFailureConditions": ["b"],
    "caBundle": b64encode(certificates.AUTHORITY.encode()).decode(),
    "cidr": "10.0.0.0/16",
    "cidrs": ["10.0.0.0/24"],
    "clusterIPs": ["127.9.0.77"],
    "conversionReviewVersions": ["v1"],
    "diskURI": "/subscriptions/a",
    "divisor": "1m",
    "finalizers": ["example.com/a"],
    "except": ["10.0.1.0/24"],
    "expirationSeconds": 3600,
    "expression": "true",
    "extendedResourceName": "example.com/a",
    "externalIPs": ["10.3.0.1"],
    "externalTrafficPolicy": "Local",
    "failurePolicy": "Fail",
    "fieldPath": "metadata.name",
    "fsGroupPolicy": "File",
    "hard": {"pods": "1"},
    "healthCheckNodePort": 30124,
    "imagePullPolicy": "Always",
    "inlineVolumeSpec": {
        "accessModes": ["ReadWriteOnce"],
        "csi": {"driver": "a", "volumeHandle": "a"},
    },
    "ip": "10.1.2.3",
    "ipFamilies": ["IPv4"],
    "ipFamilyPolicy": "SingleStack",
    "keyType": "RSA3072",
    "labelSelectorPath": ".status.selector",
    "loadBalancerClass": "example.com/a",
    "loadBalancerIP": "10.3.0.2",
    "loadBalancerSourceRanges": ["10.0.0.0/8"],
    "matchAttribute": "example.com/a",
    "matchPolicy": "Exact",
    "matchingPrecedence": 100,
    "maxExpirationSeconds": 3600,
    "messageExpression": "'a'",
    "metrics": _METRICS,
    "mutations": [
        {"patchType": "JSONPatch", "jsonPatch": {"expression": "[]"}},
        {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{}"}},
    ],
    "name": "a#",
    "nameservers": ["10.0.0.10"],
    "nodeAllocatableUpdatePeriodSeconds": 10,
    "nodePort": 30123,
    "nonResourceURLs": ["/a"],
    "openAPIV3Schema": _SCHEMA,
    "operations": ["CREATE"],
    "parameterNotFoundAction": "Deny",
    "podCIDR": "10.2.0.0/24",
    "podCIDRs": ["10.2.0.0/24"],
    "podFixed": _RESOURCES,
    "progressDeadlineSeconds": 100,
    "pullPolicy": "Always",
    "readinessProbe": {"grpc": {"port": 1, "service": "a"}, "successThreshold": 2},
    "registry": "a:1",
    "reinvocationPolicy": "IfNeeded",
    "resourceName": "cpu",
    "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"},
    "seLinuxChangePolicy": "MountOption",
    "selectPolicy": "Max",
    "selectableFields": [{"jsonPath": ".spec.color"}],
    "sideEffects": "None",
    "signerName": "example.com/a",
    "specReplicasPath": ".spec.replicas",
    "statusReplicasPath": ".status.replicas",
    "stopSignal": "SIGINT",
    "stubPKCS10Request": certificates.REQUEST_CONTENT,
    "trustBundle": certificates.AUTHORITY,
    "url": "https://example.com/a",
    "usages": ["client auth", "digital signature"],
    "validationActions": ["Deny", "Audit"],
    "valueExpression": "'a'",
    "volumeLifecycleModes": ["Persistent", "Ephemeral"],
    "AuditAnnotation.key": "a",
    "CapacityRequirements.requests": {"example.com/a": "1"},
    "CertificateSigningRequestSpec.request": certificates.ENCODED_REQUEST,
    "ConfigMap.binaryData": {"b": "YQ=="},
    "Container.restartPolicy": "Always",
    "Container.volumeDevices": [{"name": "a27", "devicePath": "/dev/a"}],
    "ContainerRestartRule.action": "Restart",
    "ContainerRestartRuleOnExitCodes.operator": "In",
    "CustomResourceColumnDefinition.format": "int32",
    "CustomResourceColumnDefinition.jsonPath": ".spec.size",
    "CustomResourceColumnDefinition.type": "integer",
    "CustomResourceConversion.strategy": "Webhook",
    "CustomResourceDefinitionVersion.name": "v1",
    "CustomResourceSubresources.status": {},
    "DeploymentStrategy.type": "RollingUpdate",
    "DeviceCapacity.requestPolicy": {"default": "1", "validValues": ["1", "2"]},
    "DeviceCapacity.value": "2",
    "DeviceClaimConfiguration.requests": ["a0"],
    "DeviceConstraint.requests": ["a0"],
    "DeviceTaint.effect": "NoSchedule",
    "DeviceToleration.effect": "NoSchedule",
    "DeviceToleration.operator": "Equal",
    "DownwardAPIVolumeFile.path": "a#",
    "Endpoint.addresses": ["a.example.com"],
    "Event.type": "Normal",
    "EventSeries.count": 2,
    "FlowDistinguisherMethod.type": "ByUser",
    "HPAScalingPolicy.type": "Pods",
    "HTTPIngressPath.path": "/a",
    "HTTPIngressPath.pathType": "Prefix",
    "IngressClassSpec.controller": "example.com/a",
    "IngressClassSpec.parameters": {
        "apiGroup": "example.com",
        "kind": "A",
        "name": "a",
        "namespace": "a",
        "scope": "Namespace",
    },
    "LabelSelectorRequirement.key": "b",
    "LabelSelectorRequirement.operator": "NotIn",
    "LimitRangeSpec.limits": [
        {
            "type": "Container",
            "default": _RESOURCES,
            "defaultRequest": _RESOURCES,
            "max": _RESOURCES,
            "min": _RESOURCES,
            "maxLimitRequestRatio": {"cpu": "1"},
        }
    ],
    "LimitResponse.type": "Queue",
    "MutatingWebhook.name": "a.example.com",
    "NamedRuleWithOperations.scope": "Namespaced",
    "NodeSelectorRequirement.operator": "In",
    "NodeSelectorTerm.matchFields": [
        {"key": "metadata.name", "operator": "In", "values": ["a"]},
    ],
    "NonResourcePolicyRule.verbs": ["get"],
    "PersistentVolumeClaim.apiVersion": "v1",
    "PersistentVolumeClaim.kind": "PersistentVolumeClaim",
    "PersistentVolumeClaimSpec.dataSourceRef": {
        "apiGroup": "snapshot.storage.k8s.io",
        "kind": "VolumeSnapshot",
        "name": "a",
    },
    "PersistentVolumeClaimTemplate.metadata": {"labels": {"a": "a"}},
    "PersistentVolumeSpec.capacity": {"storage": "1Gi"},
    "PodAffinityTerm.matchLabelKeys": ["c"],
    "PodAffinityTerm.mismatchLabelKeys": ["d"],
    "PodOS.name": "linux",
    "PodSpec.initContainers": [{"name": "i", "image": "a", "restartPolicy": "Always"}],
    "PodSpec.overhead": _RESOURCES,
    "PodSpec.resources": {"limits": _RESOURCES, "requests": _RESOURCES},
    "PodSpec.restartPolicy": "Always",
    "PolicyRulesWithSubjects.subjects": _SUBJECTS,
    "PriorityLevelConfigurationSpec.type": "Limited",
    "ProjectedVolumeSource.sources": _PROJECTED,
    "ResourceClaimTemplateSpec.metadata": {"labels": {"a": "a"}},
    "ResourceFieldSelector.containerName": "a0",
    "ResourceFieldSelector.resource": "limits.cpu",
    "ResourcePolicyRule.verbs": ["get"],
    "ResourceRequirements.limits": _RESOURCES,
    "ResourceRequirements.requests": _RESOURCES,
    "AzureDiskVolumeSource.cachingMode": "None",
    "AzureDiskVolumeSource.kind": "Managed",
    "ISCSIVolumeSource.initiatorName": "iqn.2001-04.com.example:a",
    "ISCSIVolumeSource.iqn": "iqn.2001-04.com.example:b",
    "NFSVolumeSource.path": "/a",
    "ObjectFieldSelector.apiVersion": "v1",
    "RoleRef.kind": "ClusterRole",
    "RuleWithOperations.scope": "Cluster",
    "Secret.type": "Opaque",
    "ServiceAccount.secrets": [{"name": "a"}],
    "ServiceReference.path": "/a",
    "ServiceSpec.clusterIP": "127.9.0.77",
    "ServiceSpec.trafficDistribution": "PreferClose",
    "ServiceSpec.type": "LoadBalancer",
    "Subject.kind": "User",
    "TopologySpreadConstraint.matchLabelKeys": ["c"],
    "ValidatingWebhook.name": "a.example.com",
    "Validation.reason": "Invalid",
    "VolumeMount.mountPath": "/a",
    "VolumeMount.mountPropagation": "None",
    "VolumeResourceRequirements.limits": {"storage": "2Gi"},
    "VolumeResourceRequirements.requests": {"storage": "1Gi"},
}

_JOB: Object = {
    "completionMode": "Indexed",
    "completions": 2,
    "managedBy": "example.com/a",
    "manualSelector": None,
    "parallelism": 2,
    "podFailurePolicy": {
        "rules": [
            {
                "action": "FailJob",
                "onExitCodes": {"containerName": "a0", "operator": "In", "values": [1]},
            },
            {"action": "Ignore", "onPodConditions": [{"type": "a", "status": "True"}]},
        ]
    },
    "podReplacementPolicy": "Failed",
    "selector": None,
    "successPolicy": {"rules": [{"succeededIndexes": "0-1", "succeededCount": 1}]},
    "template": {"spec": {"activeDeadlineSeconds": 1, "restartPolicy": "Never"}},
}
OF_KIND: dict[str, Object] = {
    "APIService": {
        "metadata": {"name": "v1.example.com"},
        "spec": {"group": "example.com", "version": "v1", "insecureSkipTLSVerify": None},
    },
    "ClusterTrustBundle": {"metadata": {"name": "example.com:a:b"}},
    "CronJob": {
        "spec": {"schedule": "1 2 * * *", "timeZone": "UTC", "jobTemplate": {"spec": _JOB}}
    },
    "CustomResourceDefinition": {
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "names": {
                "categories": ["all"],
                "kind": "Widget",
                "listKind": "WidgetList",
                "plural": "widgets",
                "shortNames": ["wd"],
                "singular": "widget",
            },
            "preserveUnknownFields": None,
            "scope": "Namespaced",
        },
    },
    "DaemonSet": {"spec": {"updateStrategy": {"type": "RollingUpdate"}}},
    "IPAddress": {"metadata": {"name": "10.0.0.1"}},
    "Job": {"spec": _JOB},
    "Pod": {
        "spec": {
            "activeDeadlineSeconds": 1,
            "overhead": None,
            "preemptionPolicy": "PreemptLowerPriority",
            "priority": 2_000_000_000,
            "priorityClassName": "system-cluster-critical",
            "runtimeClassName": None,
        }
    },
    "ResourceQuota": {
        "spec": {
            "scopes": ["Terminating"],
            "scopeSelector": {
                "matchExpressions": [
                    {"scopeName": "PriorityClass", "operator": "In", "values": ["a"]}
                ]
            },
        }
    },
    "Role": {
        "rules": [
            {"apiGroups": [""], "resources": ["pods"], "resourceNames": ["a"], "verbs": ["get"]}
        ]
    },
    "StatefulSet": {"spec": {"updateStrategy": {"type": "RollingUpdate"}}},
    "events.events.k8s.io": {
        "deprecatedCount": None,
        "deprecatedFirstTimestamp": None,
        "deprecatedLastTimestamp": None,
        "deprecatedSource": None,
    },
}
"""Merge patches, by the kind's name or its resource, for what one kind's own rules want."""
