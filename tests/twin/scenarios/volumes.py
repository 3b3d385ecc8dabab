"""Scenarios of volumes."""

from tests.twin.objects import (
    HOST,
    SELECTOR,
    WEB,
    ZONE,
    claim,
    claim_ref,
    csi,
    meta,
    nodes,
    pod,
    storage_class,
    uses,
    volume,
)
from tests.twin.steps import change, create, delete, scenario


@scenario()
def claim_takes_the_smallest_volume():
    yield create(volume("small"), volume("fit", "3Gi"), volume("large", "9Gi"))
    yield create(claim(size="2Gi"))
    yield delete("PersistentVolumeClaim/data")
    yield change("PersistentVolume/$NS-fit", claimRef=None)


@scenario()
def claims_that_find_no_volume():
    yield create(volume("one"))
    yield create(
        claim("block", volumeMode="Block"),
        claim("picky", selector=SELECTOR),
        claim("classless", storageClassName=""),
        claim("too-big", "5Gi", volumeName="$NS-one"),
        claim("absent", volumeName="$NS-absent"),
    )


@scenario(placement=True)
def claim_waits_for_its_first_consumer():
    yield create(storage_class(late=True), volume("one", on="node-b"))
    yield create(claim(), claim("spare"))
    yield create(pod("one", volumes=uses()))
    yield create(pod("two", volumes=uses("spare")))
    yield create(pod("far", volumes=uses(), nodeSelector={HOST: "node-a"}))


@scenario()
def claim_of_an_external_provisioner():
    made = volume("one", csi=csi(), claimRef=claim_ref(), persistentVolumeReclaimPolicy="Delete")
    yield create(storage_class("$NS.example.com", allowVolumeExpansion=True))
    yield create(claim())
    yield create(meta(made, annotations={"pv.kubernetes.io/provisioned-by": "$NS.example.com"}))
    yield change("PersistentVolumeClaim/data", resources={"requests": {"storage": "2Gi"}})
    yield delete("PersistentVolumeClaim/data")


@scenario(placement=True)
def ephemeral_volume_is_provisioned_late():
    zone = {"matchLabelExpressions": [{"key": ZONE, "values": ["zone-b"]}]}
    source = {"volumeClaimTemplate": {"metadata": {"labels": WEB}, "spec": claim()["spec"]}}
    yield create(storage_class("$NS.example.com", late=True, allowedTopologies=[zone]))
    yield create(pod("one", volumes=[{"name": "data", "ephemeral": source}]))
    yield create(volume("one", claimRef=claim_ref("one-data")))
    yield delete("Pod/one")


@scenario(nodes=nodes("a"))
def claim_gets_a_later_default_class():
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    yield create(claim(storageClassName=None))
    yield create(meta(storage_class(), annotations=default))


@scenario()
def claim_of_a_finished_pod_is_deleted():
    yield create(volume("one"), claim(volumeName="$NS-one"))
    yield create(pod("one", "exit:0", volumes=uses(), restartPolicy="Never"))
    yield delete("PersistentVolumeClaim/data")
    yield delete("Pod/one")
