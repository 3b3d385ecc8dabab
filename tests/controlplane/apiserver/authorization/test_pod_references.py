"""Each field of a pod gives its node the object that it names, and no other."""

import pytest

from podling.controlplane.apiserver.authorization import pod_references

NAMED = {"name": "a"}
DRIVERS = ("cephfs", "cinder", "flexVolume", "iscsi", "rbd", "scaleIO", "storageos")
CLAIMS = "resourceclaims.resource.k8s.io"


def referred(spec, **status):
    obj = {"metadata": {"name": "p", "namespace": "web"}, "spec": spec, "status": status}
    return pod_references.references(obj)


def volume(**source):
    return {"volumes": [{"name": "v", **source}]}


def projected(**source):
    return volume(projected={"sources": [source]})


@pytest.mark.parametrize(
    ("spec", "resource"),
    [
        ({"serviceAccountName": "a"}, "serviceaccounts"),
        ({"imagePullSecrets": [NAMED]}, "secrets"),
        ({"containers": [{"envFrom": [{"secretRef": NAMED}]}]}, "secrets"),
        ({"initContainers": [{"envFrom": [{"configMapRef": NAMED}]}]}, "configmaps"),
        ({"ephemeralContainers": [{"env": [{"valueFrom": {"secretKeyRef": NAMED}}]}]}, "secrets"),
        ({"containers": [{"env": [{}, {"valueFrom": {"configMapKeyRef": NAMED}}]}]}, "configmaps"),
        (volume(secret={"secretName": "a"}), "secrets"),
        (volume(azureFile={"secretName": "a"}), "secrets"),
        (volume(configMap=NAMED), "configmaps"),
        (volume(persistentVolumeClaim={"claimName": "a"}), "persistentvolumeclaims"),
        (volume(csi={"nodePublishSecretRef": NAMED | {"namespace": "other"}}), "secrets"),
        *((volume(**{each: {"secretRef": NAMED}}), "secrets") for each in DRIVERS),
        (projected(secret=NAMED), "secrets"),
        (projected(configMap=NAMED), "configmaps"),
        ({"resourceClaims": [{"resourceClaimName": "a"}]}, CLAIMS),
    ],
)
def test_a_field_refers_to_one_object_in_the_namespace_of_its_pod(spec, resource):
    assert referred(spec) == {(resource, "web", "a")}
    assert pod_references.first_api_object({"spec": spec}) == resource.partition(".")[0]


def test_claims_that_are_made_for_a_pod_count():
    ephemeral = volume(ephemeral={"volumeClaimTemplate": {}})
    assert referred(ephemeral) == {("persistentvolumeclaims", "web", "p-v")}
    made = [{"name": each, "resourceClaimName": f"p-{each}"} for each in "ab"]
    spec = {"resourceClaims": [NAMED]}
    assert referred(spec, resourceClaimStatuses=made) == {(CLAIMS, "web", "p-a")}
    assert referred({}, extendedResourceClaimStatus=made[1]) == {(CLAIMS, "web", "p-b")}


@pytest.mark.parametrize(
    ("spec", "resource"),
    [
        (volume(csi={}), "csidrivers"),
        (volume(glusterfs={}), "endpoints"),
        (volume(ephemeral={}), "persistentvolumeclaims"),
        (projected(serviceAccountToken={}), "serviceaccounts"),
        (projected(clusterTrustBundle={}), "clustertrustbundles"),
        (projected(podCertificate={}), "podcertificates"),
        (projected(downwardAPI={}), ""),
        (volume(emptyDir={}), ""),
        ({}, ""),
    ],
)
def test_a_volume_may_need_the_api_without_naming_an_object(spec, resource):
    assert pod_references.first_api_object({"spec": spec}).partition(" ")[0] == resource


@pytest.mark.parametrize(
    ("source", "namespaces"),
    [
        ({"azureFile": {"secretName": "a"}}, ["web"]),
        ({"azureFile": {"secretName": "a", "secretNamespace": "own"}}, ["own"]),
        ({"rbd": {"secretRef": NAMED | {"namespace": "own"}}}, ["own"]),
        ({"rbd": {}}, []),
        ({"csi": {"nodeExpandSecretRef": NAMED | {"namespace": "own"}}}, ["own"]),
        ({"csi": {"controllerPublishSecretRef": NAMED, "controllerExpandSecretRef": NAMED}}, []),
    ],
)
def test_a_persistent_volume_gives_a_node_only_the_secrets_for_mounting(source, namespaces):
    found = pod_references.volume_secrets({"spec": {"claimRef": {"namespace": "web"}, **source}})
    assert found == {("secrets", each, "a") for each in namespaces}


def test_a_persistent_volume_need_not_be_claimed():
    assert not pod_references.volume_secrets({"spec": {}})
