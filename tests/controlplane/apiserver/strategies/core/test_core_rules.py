"""Defaults and rules of pods, Services, Nodes and Namespaces, as a client sees them."""

from typing import Any

import pytest

from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube.kinds import (
    CERTIFICATE_SIGNING_REQUEST,
    NAMESPACE,
    NODE,
    POD,
    ROLE,
    SERVICE,
    Kind,
)
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api, Reply
from tests.controlplane.apiserver.smallest import smallest
from tests.controlplane.apiserver.strategies.trying import (
    Changes,
    changed,
    created,
    refusals,
    update_refusals,
)

MIRROR = {"metadata.annotations": {"kubernetes.io/config.mirror": "a"}}
APP_ARMOR = {
    "metadata.annotations": {"container.apparmor.security.beta.kubernetes.io/x": "unconfined"}
}
BALANCER = {"spec.type": "LoadBalancer"}
INGRESS = "status.loadBalancer.ingress"
NAME_LABEL = "kubernetes.io/metadata.name"
FILE = {"volumeName": "v", "path": "p", "key": "K"}
IP, CIDR = "10.0.0.1", "10.0.0.0/24"


def env(**source: Object) -> Object:
    return {"spec.containers.0.env": [{"name": "A", "valueFrom": source}]}


def volume(**source: Object) -> Object:
    return {"spec.volumes": [{"name": "v", **source}]}


@pytest.mark.parametrize(
    ("kind", "changes", "expected"),
    [
        (POD, {"metadata.finalizers": ["mine"]}, "neither a standard finalizer name"),
        (POD, MIRROR, "must set spec.nodeName"),
        (POD, APP_ARMOR, "container not found"),
        (
            POD,
            {"metadata.annotations": {"controller.kubernetes.io/pod-deletion-cost": "1.5"}},
            "32bit",
        ),
        (POD, env(resourceFieldRef={"resource": "limits.cpu", "divisor": "1Mi"}), "1m and 1"),
        (POD, env(resourceFieldRef={"resource": "limits.memory", "divisor": "3"}), "1, 1k, 1M"),
        (POD, env(fieldRef={"apiVersion": "v2", "fieldPath": "spec.nodeName"}), "pod version"),
        (POD, env(fileKeyRef=FILE), 'volumeName: Not found: "v"'),
        (POD, env(fileKeyRef=FILE) | volume(hostPath={"path": "/"}), "of type emptyDir"),
        (POD, env(fileKeyRef=FILE | {"path": "../p"}) | volume(emptyDir={}), "'..'"),
        (POD, volume(ephemeral={"volumeClaimTemplate": {"spec": {}}}), "1 access mode"),
        (POD, volume(nfs={"server": "a", "path": "relative"}), "absolute path"),
        (SERVICE, {"spec.loadBalancerClass": "a.io/b"}, "when `type` is 'LoadBalancer'"),
        (SERVICE, {"spec.clusterIPs": ["None", IP]}, "first and only value"),
        (SERVICE, {"spec.clusterIPs": [IP, "10.0.0.2"]}, "one IP for each IP family"),
        (SERVICE, {"spec.clusterIP": IP, "spec.ipFamilies": ["IPv6"]}, "expected an IPv6 value"),
        (SERVICE, {"spec.trafficDistribution": "Far"}, "Unsupported value"),
        (SERVICE, {"spec.ports.0.appProtocol": "a b"}, "appProtocol: Invalid value"),
        (NODE, {"spec.podCIDR": "x"}, "valid CIDR"),
        (NODE, {"spec.podCIDRs": [CIDR, "10.0.1.0/24"]}, "one CIDR for each IP family"),
    ],
)
def test_an_invalid_object_is_refused(kind: Kind, changes: Changes, expected: str) -> None:
    assert expected in "\n".join(refusals(kind, changes))


@pytest.mark.parametrize(
    ("kind", "changes", "field", "expected"),
    [
        (
            NAMESPACE,
            {"metadata": {"name": "a", "labels": {NAME_LABEL: "kube-system"}}},
            "metadata.labels",
            {NAME_LABEL: "a"},
        ),
        (NODE, {"spec.podCIDR": CIDR}, "spec.podCIDRs", [CIDR]),
        (NODE, {"spec.podCIDRs": [CIDR]}, "spec.podCIDR", CIDR),
        (POD, {"spec.terminationGracePeriodSeconds": -5}, "spec.terminationGracePeriodSeconds", 1),
        (SERVICE, {"metadata.name": "3scale"}, "metadata.name", "3scale"),
    ],
)
def test_a_valid_object_is_completed(
    kind: Kind, changes: Changes, field: str, expected: Any
) -> None:
    assert refusals(kind, changes) == []
    assert value_at(created(kind, changes), field) == expected


def test_a_pod_cannot_become_a_mirror_or_cease_to_be_one() -> None:
    bound = {"spec.nodeName": "n"}
    assert "may not add mirror" in update_refusals(POD, MIRROR, bound)[0]
    removed = update_refusals(POD, {"metadata.annotations": None}, bound | MIRROR)
    assert "may not remove or update mirror" in removed[0]


def test_a_gated_pod_may_get_its_first_node_affinity() -> None:
    field = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution"
    terms = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]}
    assert update_refusals(POD, {field: terms}, {"spec.schedulingGates": [{"name": "a"}]}) == []


def test_the_class_of_a_load_balancer_is_fixed_and_goes_with_the_type() -> None:
    first = BALANCER | {"spec.loadBalancerClass": "a.io/b"}
    assert (
        "may not change" in update_refusals(SERVICE, {"spec.loadBalancerClass": "a.io/c"}, first)[0]
    )
    assert update_refusals(SERVICE, {"spec.type": "ClusterIP"}, first) == []


async def update(api: Api, kind: Kind, part: str, changes: Changes, **spec: str) -> Reply:
    """Create an object, then write a subresource of it."""
    first = {f"spec.{field}": value for field, value in spec.items()}
    obj = changed(smallest(kind), first | {"metadata": {"generateName": "a"}})
    obj = await api.create(kind.path("default"), obj)
    return await api.put(kind.path("default", meta.name(obj), part), changed(obj, changes))


async def test_a_status_is_completed(api: Api) -> None:
    for given in ({"podIP": IP}, {"podIPs": [{"ip": IP}]}):
        status = (await update(api, POD, "status", {"status": given})).json["status"]
        assert (status["podIP"], status["podIPs"]) == (IP, [{"ip": IP}])
    reply = await update(api, SERVICE, "status", {INGRESS: [{"ip": IP}]}, type="LoadBalancer")
    assert value_at(reply.json, INGRESS) == [{"ip": IP, "ipMode": "VIP"}]


async def test_writes_to_subresources_are_validated(api: Api) -> None:
    replies = [
        await update(api, SERVICE, "status", {INGRESS: [{"ip": IP}]}),
        await update(api, SERVICE, "status", {INGRESS: [{"ip": "x"}]}, type="LoadBalancer"),
        await update(api, SERVICE, "status", {INGRESS: [{"hostname": IP}]}, type="LoadBalancer"),
        await update(api, POD, "status", MIRROR, nodeName="n"),
        await update(api, POD, "status", {"status.resourceClaimStatuses": [{"name": "a"}]}),
        await update(api, NAMESPACE, "finalize", {"spec.finalizers": ["a b"]}),
        await update(api, CERTIFICATE_SIGNING_REQUEST, "approval", {"metadata.labels.a": "b c"}),
    ]
    assert [reply.status for reply in replies] == [422] * len(replies)


async def test_a_family_that_the_cluster_lacks_is_refused(api: Api) -> None:
    for spec in ({"spec.ipFamilies": ["IPv6"]}, {"spec.ipFamilyPolicy": "RequireDualStack"}):
        reply = await api.post(SERVICE.path("default"), changed(smallest(SERVICE), spec))
        assert "not configured" in reply.json["message"]


async def test_a_put_creates_a_role(api: Api) -> None:
    assert (await api.put(ROLE.path("default", "a"), {"metadata": {"name": "a"}})).status == 201
