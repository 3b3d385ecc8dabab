"""Requests for the rows of the table of versions, and what is compared of their responses."""

from functools import partial
from typing import NamedTuple

from podling.kube import kinds, schema_table
from tests import manifests

NOW = "2026-01-01T00:00:00Z"
LABELS = {"app": "a"}
SELECTOR = {"matchLabels": LABELS}
CPU = {"cpu": "1"}


class Case(NamedTuple):
    """An object to create, and perhaps a patch for it. `look` is a path into the last response,
    in which `*` stands for the names of the fields.
    """

    row: str
    obj: dict
    look: str = "kind"
    patch: dict | None = None
    part: str = ""


def new(api_version, kind, name="a", **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def pod_spec(container=None, **spec):
    return {"containers": [{"name": "a", "image": "a:1", **(container or {})}], **spec}


pod = partial(manifests.pod, "a", labels=LABELS, container_name="a", image="a:1")


def workload(kind, **spec):
    template = {"metadata": {"labels": LABELS}, "spec": pod_spec()}
    return new("apps/v1", kind, spec={"selector": SELECTOR, "template": template, **spec})


def job(**spec):
    template = {"spec": pod_spec(restartPolicy="Never")}
    return new("batch/v1", "Job", spec={"template": template, **spec})


def service(name="a", **spec):
    return new("v1", "Service", name, spec={"ports": [{"port": 80}], **spec})


def scaler(**spec):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
    spec = {"scaleTargetRef": target, "maxReplicas": 2, **spec}
    return new("autoscaling/v2", "HorizontalPodAutoscaler", spec=spec)


def claim(**spec):
    size = {"requests": {"storage": "1Gi"}}
    spec = {"accessModes": ["ReadWriteOnce"], "resources": size, **spec}
    return new("v1", "PersistentVolumeClaim", spec=spec)


def driver(**spec):
    return new("storage.k8s.io/v1", "CSIDriver", spec=spec)


def devices(**request):
    spec = {"devices": {"requests": [{"name": "a", **request}]}}
    return new("resource.k8s.io/v1", "ResourceClaim", spec=spec)


def offer(**device):
    pool = {"name": "a", "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": "a.example.com", "allNodes": True, "pool": pool}
    spec["devices"] = [{"name": "a", **device}]
    return new("resource.k8s.io/v1", "ResourceSlice", spec=spec)


def definition(rule="true", **version):
    spec = {"type": "object", "properties": {"a": {"type": "string"}}}
    schema = {"type": "object", "properties": {"spec": spec}}
    schema["x-kubernetes-validations"] = [{"rule": rule}]
    version |= {"name": "v1", "served": True, "storage": True}
    names = {"plural": "as", "kind": "A"}
    spec = {"group": "example.com", "scope": "Cluster", "names": names}
    spec["versions"] = [version | {"schema": {"openAPIV3Schema": schema}}]
    return new("apiextensions.k8s.io/v1", "CustomResourceDefinition", "as.example.com", spec=spec)


def rule_on_fields(rule):
    word = {"type": "string", "maxLength": 20}
    made = definition(rule)
    made["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"] = {
        "namespace": word,
        "inner": {"type": "object", "properties": {"continue": word}},
        "labels": {"type": "object", "additionalProperties": word},
        "words": {"type": "array", "maxItems": 100, "items": word},
        "port": {"x-kubernetes-int-or-string": True, "maxLength": 5},
    }
    return made


def policy(expression):
    rule = {"apiGroups": ["a"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}}
    spec["validations"] = [{"expression": expression}]
    return new("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", spec=spec)


def review(**attributes):
    spec = {"user": "a", "resourceAttributes": {"verb": "list", **attributes}}
    return new("authorization.k8s.io/v1", "SubjectAccessReview", "", spec=spec)


def projected(**source):
    return pod(volumes=[{"name": "v", "projected": {"sources": [source]}}])


def status(row, obj, **fields):
    return Case(row, obj, f"status.{next(iter(fields))}", {"status": fields}, "status")


def container_status(row, **fields):
    state = {"name": "a", "image": "a:1", "imageID": "", "ready": False, "restartCount": 0}
    patch = {"status": {"containerStatuses": [state | fields]}}
    obj = pod(container={"resources": {"limits": {"example.com/a": "1"}}})
    return Case(row, obj, f"status.containerStatuses.0.{next(iter(fields))}", patch, "status")


def resize(row, obj, memory):
    container = {"name": "a", "image": "a:1", "resources": {"limits": {"memory": memory}}}
    container["resources"]["requests"] = {"memory": "1Mi"}
    return Case(row, obj, "kind", {"spec": {"containers": [container]}}, "resize")


FIRST, VOLUMES, DEVICE = "spec.containers.0", "spec.volumes", "spec.devices.0"
REQUEST = "spec.devices.requests.0"
CLASS = {"deviceClassName": "a"}
SCRATCH = [{"name": "v", "emptyDir": {}}]
LIMITED = {"resources": {"limits": {"memory": "9Mi"}, "requests": {"memory": "1Mi"}}}
NODE = new("v1", "Node")
LEASE = new("coordination.k8s.io/v1", "Lease", spec={"strategy": "OldestEmulationVersion"})
EXTERNAL = {"metric": {"name": "a"}, "target": {"type": "Value", "value": "1"}}
SPREAD = {"maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "DoNotSchedule"}
TERM = {"topologyKey": "a", "labelSelector": {}, "matchLabelKeys": ["app"]}
RESTART = {"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}
SELECTING = "authorizer.group('').resource('pods').labelSelector('a').check('list').allowed()"
EXPRESSIONS = {
    "CEL library for IP addresses and CIDRs": ("isIP('1.1.1.1')", "cidr('::/0').ip().family() > 0"),
    "CEL library for formats": ("format.dns1123Label().validate('a').hasValue()",),
    "CEL comprehensions with two variables": ("[1].all(i, v, i < v)",),
    "CEL functions for optional lists": (
        "[1].first().hasValue()", "[optional.of(1)].unwrapOpt() == [1]"),
    "CEL library for semantic versions": ("isSemver('1.0.0')",),
    "CEL extension for lists": (
        "[2, 1].sort() == [1, 2]", "[1].sortBy(x, x) == [1]", "lists.range(1) == [0]"),
    "CEL function includes": ("[1].includes(1)",),
}  # fmt: skip
RULES = {
    "CEL fields named by reserved words": (
        "has(self.namespace)", "has(self.__namespace__)", "self.?namespace.hasValue()",
        "self.?inner.continue.hasValue()", "has(self.labels.namespace)"),
    "CEL cost of comparing library types": (
        "quantity(self.words[0]) == quantity('1')", "quantity(self.words[0]) != quantity('1')",
        "url(self.words[0]) != url('/')"),
    "CEL cost of an int-or-string": ("self.words.all(each, self.port.matches(each))",),
    "CEL names of types": ("type(1) == net.IP", "type(1) == kubernetes.URL"),
}  # fmt: skip

CASES = [
    *(Case(row, rule_on_fields(each)) for row, rules in RULES.items() for each in rules),
    Case("CEL fields named by reserved words", policy("request.namespace == 'a'")),
    *(
        Case(row, make(each))
        for row, expressions in EXPRESSIONS.items()
        for each in expressions
        for make in (definition, policy)
    ),
    Case("AuthorizeWithSelectors", policy(SELECTING)),
    Case("AuthorizeWithSelectors", review(labelSelector={"rawSelector": "a"}),
        "spec.resourceAttributes"),
    Case("AuthorizeWithSelectors", review(labelSelector={"rawSelector": "a"}),
        "metadata.managedFields.0.fieldsV1"),
    Case("ClusterTrustBundle", new("certificates.k8s.io/v1", "ClusterTrustBundle",
        spec={"trustBundle": ""})),
    Case("ClusterTrustBundleProjection", projected(clusterTrustBundle={"name": "a", "path": "a"}),
        VOLUMES),
    Case("ContainerRestartRules", pod(container={"restartPolicy": "Never"})),
    Case("ContainerRestartRules", pod(container={"restartPolicyRules": [RESTART]}), FIRST),
    Case("ContainerRestartRules", pod(initContainers=[
        {"name": "b", "image": "a:1", "restartPolicy": "Never"}])),
    Case("RestartAllContainersOnContainerExits", pod(container={"restartPolicy": "Never",
        "restartPolicyRules": [RESTART | {"action": "RestartAllContainers"}]})),
    Case("ContainerStopSignals", pod(lifecycle={"stopSignal": "SIGINT"}, os={"name": "linux"}),
        f"{FIRST}.lifecycle"),
    status("CRDObservedGenerationTracking", definition(), observedGeneration=1),
    Case("CSIServiceAccountTokenSecrets", driver(tokenRequests=[{"audience": "a"}],
        serviceAccountTokenInSecrets=True), "spec"),
    Case("CustomResourceFieldSelectors", definition(selectableFields=[{"jsonPath": ".spec.a"}]),
        "spec.versions.0.selectableFields"),
    Case("CustomResourceFieldSelectors", definition(), "metadata.generation",
        definition(selectableFields=[{"jsonPath": ".spec.a"}])),
    status("DeploymentReplicaSetTerminatingReplicas", workload("Deployment"),
        terminatingReplicas=1),
    Case("DRAAdminAccess", devices(exactly=CLASS | {"adminAccess": False}), REQUEST),
    Case("DRAConsumableCapacity", offer(allowMultipleAllocations=True), DEVICE),
    Case("DRAConsumableCapacity", offer(), "metadata.generation",
        offer(allowMultipleAllocations=True)),
    Case("DRADeviceBindingConditions", offer(bindsToNode=True), DEVICE),
    Case("DRADeviceTaintRules", new("resource.k8s.io/v1", "DeviceTaintRule",
        spec={"taint": {"key": "a", "effect": "NoSchedule"}})),
    Case("DRADeviceTaints", offer(taints=[{"key": "a", "effect": "NoSchedule", "timeAdded": NOW}]),
        DEVICE),
    Case("DRAExtendedResource", new("resource.k8s.io/v1", "DeviceClass",
        spec={"extendedResourceName": "example.com/a"}), "spec"),
    Case("DRAPartitionableDevices", offer(allNodes=True), DEVICE),
    Case("DRAPrioritizedList", devices(firstAvailable=[CLASS | {"name": "b"}]), REQUEST),
    status("DRAResourceClaimDeviceStatus", devices(exactly=CLASS),
        devices=[{"driver": "a.example.com", "pool": "a", "device": "a"}]),
    Case("DynamicResourceAllocation", pod(container={"resources": {"claims": [{"name": "a"}]}},
        resourceClaims=[{"name": "a", "resourceClaimName": "a"}]), f"{FIRST}.resources"),
    Case("EnvFiles", pod(env=[{"name": "A", "valueFrom": {
        "fileKeyRef": {"volumeName": "v", "path": "a", "key": "A"}}}], volumes=SCRATCH), FIRST),
    Case("HostnameOverride", pod(hostnameOverride="a"), "spec.hostnameOverride"),
    Case("HPAConfigurableTolerance", scaler(behavior={"scaleUp": {"tolerance": "50m"}}),
        "spec.behavior.scaleUp.tolerance"),
    Case("HPAGeneration", scaler(), "metadata.generation"),
    Case("HPAScaleToZero", scaler(minReplicas=0,
        metrics=[{"type": "External", "external": EXTERNAL}])),
    Case("ImageVolume", pod(volumeMounts=[{"name": "v", "mountPath": "/v"}],
        volumes=[{"name": "v", "image": {"reference": "a:1"}}]), VOLUMES),
    resize("InPlacePodLevelResourcesVerticalScaling",
        pod(container=LIMITED, resources={"limits": {"memory": "1Gi"}}), "10Mi"),
    resize("InPlacePodVerticalScaling", pod(container=LIMITED), "10Mi"),
    resize("resizing to a lower memory limit", pod(container=LIMITED), "8Mi"),
    Case("InPlacePodVerticalScaling", pod(container={"resizePolicy": [
        {"resourceName": "cpu", "restartPolicy": "NotRequired"}]}), f"{FIRST}.resizePolicy"),
    container_status("InPlacePodVerticalScaling", resources={"limits": CPU}),
    Case("JobManagedBy", job(managedBy="example.com/a"), "spec.managedBy"),
    Case("JobSuccessPolicy", job(completionMode="Indexed", completions=2,
        successPolicy={"rules": [{"succeededCount": 1}]}), "spec.successPolicy"),
    Case("MatchLabelKeysInPodAffinity", pod(affinity={"podAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}), "spec.affinity"),
    Case("MatchLabelKeysInPodTopologySpreadSelectorMerge",
        pod(topologySpreadConstraints=[SPREAD | TERM]), "spec.topologySpreadConstraints"),
    Case("MatchLabelKeysInPodTopologySpreadSelectorMerge",
        pod(topologySpreadConstraints=[SPREAD | TERM | {"labelSelector": SELECTOR}])),
    Case("MaxUnavailableStatefulSet", workload("StatefulSet"), "spec.updateStrategy"),
    Case("MaxUnavailableStatefulSet", workload("StatefulSet", updateStrategy={
        "type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}}), "spec.updateStrategy"),
    Case("MultiCIDRServiceAllocator", new("networking.k8s.io/v1", "ServiceCIDR",
        spec={"cidrs": ["10.9.0.0/24"]}), "spec"),
    Case("MutableCSINodeAllocatableCount", driver(nodeAllocatableUpdatePeriodSeconds=60), "spec"),
    Case("MutablePodResourcesForSuspendedJobs", job(suspend=True), "kind",
        {"spec": {"template": {"spec": pod_spec({"resources": {"limits": CPU}})}}}),
    Case("MutableSchedulingDirectivesForSuspendedJobs", job(suspend=True) | {"status": {
        "startTime": NOW, "conditions": [{"type": "Suspended", "status": "True"}]}}, "kind",
        {"spec": {"template": {"spec": {"nodeSelector": LABELS}}}}),
    Case("MutatingAdmissionPolicy", new("admissionregistration.k8s.io/v1",
        "MutatingAdmissionPolicyBinding", spec={"policyName": "a"})),
    status("NodeDeclaredFeatures", NODE, declaredFeatures=["A"]),
    Case("PodCertificateRequest", projected(podCertificate={"signerName": "example.com/a",
        "keyType": "ED25519", "credentialBundlePath": "a"}), VOLUMES),
    Case("PodLevelResources", pod(resources={"limits": CPU}), "spec.resources"),
    Case("PodLevelResourcesFixDefaulting",
        pod(container={"resources": {"limits": CPU}}, resources={"requests": CPU}),
        "spec.resources"),
    Case("PodLifecycleSleepActionAllowZero",
        pod(lifecycle={"preStop": {"sleep": {"seconds": 0}}})),
    status("PodObservedGenerationTracking", pod(), observedGeneration=1),
    Case("PodTopologyLabelsAdmission", pod(nodeName="zoned"), "metadata.labels"),
    Case("PreferSameTrafficDistribution", service(trafficDistribution="PreferSameNode"),
        "spec.trafficDistribution"),
    Case("ProcMountType",
        pod(container={"securityContext": {"procMount": "Unmasked"}}, hostUsers=False),
        f"{FIRST}.securityContext"),
    status("RecoverVolumeExpansionFailure", claim(), allocatedResources={"storage": "1Gi"}),
    Case("RecursiveReadOnlyMounts", pod(volumeMounts=[{"name": "v", "mountPath": "/v",
        "readOnly": True, "recursiveReadOnly": "Enabled"}], volumes=SCRATCH), FIRST),
    Case("RelaxedDNSSearchValidation", pod(dnsConfig={"searches": ["_a.example.com"]})),
    Case("RelaxedDNSSearchValidation", pod(dnsConfig={"searches": ["."]})),
    Case("RelaxedEnvironmentVariableValidation", pod(env=[{"name": "1a b"}])),
    Case("RelaxedEnvironmentVariableValidation",
        pod(container={"envFrom": [{"prefix": "1", "secretRef": {"name": "a"}}]})),
    Case("RelaxedServiceNameValidation", service("1a")),
    Case("RelaxedServiceNameValidation", new("networking.k8s.io/v1", "Ingress",
        spec={"defaultBackend": {"service": {"name": "1a", "port": {"number": 80}}}})),
    container_status("ResourceHealthStatus", allocatedResourcesStatus=[{"name": "example.com/a"}]),
    container_status("ResourceHealthStatusMessage", allocatedResourcesStatus=[{
        "name": "example.com/a",
        "resources": [{"resourceID": "a", "health": "Healthy", "message": "a"}]}]),
    Case("SELinuxChangePolicy", pod(securityContext={"seLinuxChangePolicy": "Recursive"}),
        "spec.securityContext"),
    Case("ServiceTrafficDistribution", service(trafficDistribution="PreferClose"),
        "spec.trafficDistribution"),
    Case("StorageVersionMigrator", new("storagemigration.k8s.io/v1", "StorageVersionMigration",
        spec={"resource": {"resource": "secrets"}})),
    Case("StrictIPCIDRValidation", new("networking.k8s.io/v1", "NetworkPolicy", spec={
        "podSelector": {}, "ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.1/8"}}]}]})),
    Case("SupplementalGroupsPolicy", pod(securityContext={"supplementalGroupsPolicy": "Strict"}),
        "spec.securityContext"),
    Case("UserNamespacesSupport", pod(hostUsers=False), "spec.hostUsers"),
    Case("VolumeAttributesClass", claim(volumeAttributesClassName="a"), "spec"),
    Case("VolumeLimitScaling", driver(preventPodSchedulingIfMissing=True), "spec"),
    Case("VolumeLimitScaling", driver(), "spec"),
    Case("fields of 1.31", LEASE, "spec"),
    Case("fields of 1.31", LEASE, "metadata.*"),
    status("fields of 1.33", NODE, nodeInfo={"swap": {"capacity": 1}}),
    Case("fields of 1.35", projected(podCertificate={"userAnnotations": {"example.com/a": "a"}})),
    Case("fields of 1.36", pod(schedulingGroup={"podGroupName": "a"})),
    Case("fields of 1.37", pod(volumes=[{"name": "v", "emptyDir": {"mode": 0o700}}])),
    Case("fields of 1.37 for devices", devices(exactly=CLASS | {"derivedAttributes": [{}]})),
    status("gates in the status of pods", pod(), resize="InProgress"),
    Case("generation of pods", pod(), "metadata.generation"),
    Case("omitted creationTimestamp of templates", workload("Deployment"),
        "spec.template.metadata"),
    Case("omitted creationTimestamp of templates", review(), "metadata.*"),
    Case("quota scope VolumeAttributesClass", new("v1", "ResourceQuota", spec={"scopeSelector": {
        "matchExpressions": [{"scopeName": "VolumeAttributesClass", "operator": "Exists"}]}})),
]  # fmt: skip
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
STRICT = "?fieldValidation=Strict"
MERGE = {"content_type": "application/merge-patch+json"}


async def observe(ask):
    """Return what a new server does. `ask` returns a response's status, headers and JSON."""
    zoned = {"metadata": {"name": "zoned", "labels": {"topology.kubernetes.io/zone": "z"}}}
    await ask("POST", "/api/v1/nodes", zoned)
    seen = {}
    for case in CASES:
        number = 1 + sum(name.startswith(f"{case.row} #") for name in seen)
        seen[f"{case.row} #{number}"] = await _outcome(ask, case)
    _, headers, _ = await ask("GET", "/api/v1/namespaces/default/endpoints")
    seen["deprecation of Endpoints #1"] = "Warning" in headers
    options = {"ignoreStoreReadErrorWithClusterBreakingPotential": True, "dryRun": ["All"]}
    seen["fields of 1.32 #1"] = (await ask("DELETE", "/api/v1/nodes/zoned", options))[0]
    query = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&timeoutSeconds=1"
    seen["WatchList #1"] = (await ask("WATCH", f"/api/v1/limitranges?{query}"))[0]
    seen["latest Pod Security Standards"] = await _baseline(ask)
    seen["absent resources"] = await _absent_resources(ask)
    definitions = (await ask("GET", "/openapi/v2"))[2]["definitions"]
    seen["absent fields"] = sorted(
        f"{name.removeprefix('io.k8s.')}.{field}"
        for name, newest in schema_table.openapi_types().items()
        if name in definitions and not name.endswith(".Info")
        for field in newest.get("properties", {}).keys() - definitions[name].get("properties", ())
    )
    return seen


async def _outcome(ask, case):
    kind = kinds.find_kind(case.obj["apiVersion"], case.obj["kind"])
    namespace = "default" if kind.namespaced else ""
    path = kind.path(namespace, case.obj["metadata"]["name"])
    dry = "" if case.patch else "&dryRun=All"
    code, _, obj = await ask("POST", kind.path(namespace) + STRICT + dry, case.obj)
    if case.patch and code == 201:
        if "status" in case.obj:
            await ask("PATCH", f"{path}/status", {"status": case.obj["status"]}, **MERGE)
        target = f"{path}/{case.part}".rstrip("/")
        code, _, obj = await ask("PATCH", f"{target}{STRICT}&dryRun=All", case.patch, **MERGE)
        await ask("DELETE", f"{path}?propagationPolicy=Background")
        await ask("PATCH", path, {"metadata": {"finalizers": None}}, **MERGE)
    if code >= 300:
        is_unknown = "unknown field" in obj.get("message", "")
        return "unknown field" if is_unknown else f"refused with {code}"
    for step in case.look.split("."):
        if step == "*":
            return sorted(obj or ())
        obj = obj[int(step)] if isinstance(obj, list) else (obj or {}).get(step)
    return obj


async def _baseline(ask):
    """Try what the baseline has come to allow, and what it has come to forbid."""
    labels = {"pod-security.kubernetes.io/enforce": "baseline"}
    await ask("POST", "/api/v1/namespaces", {"metadata": {"name": "base", "labels": labels}})
    pods = (
        pod(securityContext={"seLinuxOptions": {"type": "container_engine_t"}}),
        pod(securityContext={"sysctls": [{"name": "net.ipv4.tcp_rmem", "value": "1"}]}),
        pod(livenessProbe={"tcpSocket": {"host": "example.com", "port": 80}}),
    )
    url = "/api/v1/namespaces/base/pods?dryRun=All"
    return [(await ask("POST", url, each))[0] for each in pods]


async def _absent_resources(ask):
    served = {
        (group["metadata"].get("name", ""), version["version"], each["resource"]): [
            part["subresource"] for part in each.get("subresources", ())
        ]
        for root in ("/api", "/apis")
        for group in (await ask("GET", root, accept=AGGREGATED))[2]["items"]
        for version in group["versions"]
        for each in version["resources"]
    }
    absent = []
    for kind, row in zip(kinds.BUILT_IN, kinds.rows().values(), strict=True):
        parts = served.get((kind.group, kind.version, kind.plural))
        lacking = [
            f"{kind.plural}/{n}" for n in row.get("subresources", ()) if n not in (parts or ())
        ]
        absent += [kind.plural] if parts is None else lacking
    return sorted(absent)
