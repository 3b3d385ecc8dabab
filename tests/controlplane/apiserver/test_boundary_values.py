"""What comparing with kube-apiserver has found, for the specimens of `tests/twin/api`."""

import pytest

from podling.kube.objects.pod_defaults import pull_policy
from tests.controlplane.apiserver.api import CONFIG_MAPS
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.strategies.trying import changed
from tests.twin.api.boundaries import specimens

SPECIMENS = specimens()
KINDS = {each.kind.kind: each.stored.kind for each in CATALOGUE}
POD = "spec.template.spec"
ROOT = "spec.versions.0.schema.openAPIV3Schema"
TIME = "2001-02-03T04:05:06Z"
PORT = {"containerPort": 80, "hostPort": 80}

NOT_CREATED = {
    "ConfigMap/rich": {"metadata.generation": -1, "metadata.ownerReferences.1.kind": "Event"},
    "Secret/registry": {"stringData": {".dockerconfigjson": "other"}},
    "Secret/docker": {"data": {".dockercfg": ""}},
    "Secret/ssh": {"data.ssh-privatekey": ""},
    "Pod/files": {"spec.serviceAccountName": None, "spec.overhead": {}},
    "Pod/environment": {"spec.resources.claims": []},
    "Pod/placement": {"spec.topologySpreadConstraints.0.nodeTaintsPolicy": ""},
    "Pod/windows": {"spec.securityContext.runAsUser": 0, "spec.shareProcessNamespace": False},
    "Pod/annotated": {
        "metadata.annotations": {"scheduler.alpha.kubernetes.io/tolerations": "[{}]"},
        "spec.initContainers.0.ports": [PORT, PORT],
        "spec.containers.0.env.0.valueFrom.fieldRef.fieldPath": "metadata.labels['a b']",
    },
    "Deployment/rich": {f"{POD}.runtimeClassName": ""},
    "Job/indexed": {"spec.podFailurePolicy.rules.1.onPodConditions.0.type": ""},
    "Service/plain": {
        "metadata.annotations": {"service.beta.kubernetes.io/load-balancer-source-ranges": ""},
        "spec.clusterIPs": ["127.9.0.99"],
        "spec.externalIPs": ["224.0.0.1"],
        "spec.internalTrafficPolicy": "",
        "spec.ipFamilyPolicy": "",
        "spec.ports.0.appProtocol": "",
    },
    "Service/balanced": {"spec.loadBalancerClass": ""},
    "Service/alias": {"spec.ipFamilies": ["IPv4"], "spec.ipFamilyPolicy": "SingleStack"},
    "Service/headless": {"spec.ipFamilies": ["IPv6"], "spec.ipFamilyPolicy": "RequireDualStack"},
    "EndpointSlice/rich": {"endpoints.0.nodeName": "", "ports.0.protocol": ""},
    "Ingress/rich": {"spec.ingressClassName": ""},
    "NetworkPolicy/rich": {"spec.egress.0.ports.0.protocol": ""},
    "StorageClass/rich": {"volumeBindingMode": "", "allowedTopologies": [{}]},
    "PersistentVolumeClaim/clone": {"spec.volumeMode": ""},
    "CustomResourceDefinition/widgets.example.com": {f"{ROOT}.allOf": []},
    "CustomResourceDefinition/gadgets.example.com": {f"{ROOT}.$ref": "", f"{ROOT}.default": {}},
    "MutatingWebhookConfiguration/rich": {"webhooks.0.clientConfig.url": "https://a.invalid:b"},
    "ResourceSlice/rich": {"spec.nodeSelector.nodeSelectorTerms": [{}, {}]},
    "Role/rich": {"metadata.finalizers": ["other"]},
}
NOT_UPDATED = {
    "ConfigMap/rich": {
        "metadata.deletionTimestamp": TIME,
        "metadata.deletionGracePeriodSeconds": 0,
    },
    "ConfigMap/frozen": {"binaryData": {}},
    "Pod/files": {
        "spec.automountServiceAccountToken": False,
        "spec.affinity": {},
        "status.qosClass": "Guaranteed",
        "status.hostIPs": [{"ip": "192.0.2.1"}],
    },
    "Job/complete": {f"{POD}.securityContext.seLinuxOptions": {}},
    "Job/queued": {"spec.template.metadata.name": "a"},
    "StatefulSet/rich": {"spec.volumeClaimTemplates.0.spec.selector": {}},
    "PersistentVolumeClaim/filled": {"spec.selector": {}},
    "Service/balanced": {"spec.type": "NodePort"},
    "Service/manual": {"spec.ipFamilies": ["IPv4"], "spec.selector": {"a": "b"}},
    "Node/bare": {"status.capacity": {"pods": "500m"}},
}
CREATED = {
    "Event/old": {"metadata.name": "Any Name", "involvedObject.namespace": None},
    "EndpointSlice/rich": {"ports.0.port": 0, "endpoints.0.hints.forZones": [{}]},
    "StatefulSet/rich": {"spec.revisionHistoryLimit": -1, "spec.serviceName": ""},
    "LimitRange/rich": {"metadata.name": None},
    "DeviceClass/rich": {"spec.config.0.opaque.parameters": {}},
    "PersistentVolumeClaim/clone": {"spec.storageClassName": "", "spec.dataSource.apiGroup": ""},
}


def collection(name):
    return KINDS[SPECIMENS[name]["kind"]].path("default")


async def create(api, name):
    return f"{collection(name)}/{name.partition('/')[2]}", await api.create(
        collection(name), SPECIMENS[name]
    )


@pytest.mark.ci
async def test_each_of_these_values_makes_a_new_object_invalid(api):
    for name, changes in NOT_CREATED.items():
        url = f"{collection(name)}?dryRun=All"
        await api.create(url, SPECIMENS[name])
        for path, value in changes.items():
            reply = await api.post(url, changed(SPECIMENS[name], {path: value}))
            assert reply.status == 422, (name, path)


async def test_each_of_these_changes_is_refused(api):
    for name, changes in NOT_UPDATED.items():
        url, stored = await create(api, name)
        assert (await api.put(f"{url}?dryRun=All", stored)).status == 200
        for path, value in changes.items():
            part = "/status" if path.startswith("status") else ""
            reply = await api.put(url + part, changed(stored, {path: value}))
            assert reply.status == 422, (name, path)


async def test_these_unusual_values_are_accepted(api):
    for name, changes in CREATED.items():
        await api.create(collection(name), changed(SPECIMENS[name], changes))


async def test_a_resize_cannot_change_its_policy(api):
    url, stored = await create(api, "Pod/changing")
    without = changed(stored, {"spec.containers.0.resizePolicy": None})
    assert (await api.put(f"{url}/resize", without)).status == 422


async def test_the_phase_of_a_namespace_has_a_default(api):
    url, stored = await create(api, "Namespace/rich")
    reply = await api.put(f"{url}/status", stored | {"status": {}})
    assert reply.json["status"] == {"phase": "Active"}


async def test_a_headless_service_without_a_selector_has_both_families(api):
    url, stored = await create(api, "Service/manual")
    assert stored["spec"]["ipFamilies"] == ["IPv4", "IPv6"]
    single = await api.patch(url, {"spec": {"ipFamilyPolicy": "SingleStack"}})
    assert single.json["spec"]["ipFamilies"] == ["IPv4"]


async def test_an_empty_map_counts_as_a_change_of_a_network_policy(api):
    url, stored = await create(api, "NetworkPolicy/rich")
    empty = changed(stored, {"spec.ingress.0.from.0.podSelector.matchLabels": {}})
    assert (await api.put(url, stored)).json["metadata"]["generation"] == 1
    assert (await api.put(url, empty)).json["metadata"]["generation"] == 2


async def test_an_apply_needs_a_name_only_to_create(api):
    nameless = {"apiVersion": "v1", "kind": "ConfigMap"}
    assert (await api.apply(f"{CONFIG_MAPS}/rich", nameless)).status == 400
    url, _ = await create(api, "ConfigMap/rich")
    assert (await api.apply(url, nameless)).status == 200


async def test_an_apply_in_v2_keeps_the_target_that_was_applied_in_v1(api):
    first = SPECIMENS["HorizontalPodAutoscaler/first"]
    second = changed(
        first,
        {
            "apiVersion": "autoscaling/v2",
            "spec.targetCPUUtilizationPercentage": None,
            "status": None,
        },
    )
    for body in (first, second):
        url = f"/apis/{body['apiVersion']}/namespaces/default/horizontalpodautoscalers/first"
        reply = await api.apply(url, body)
    assert reply.json["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"] == 50


def test_only_a_valid_reference_has_the_tag_latest():
    assert pull_policy(f"a:latest@sha256:{'0' * 64}") == "Always"
    assert set(map(pull_policy, ("../a", "a" * 64, "a" * 254))) == {"IfNotPresent"}
