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
    thing,
    uses,
    volume,
)
from tests.twin.steps import (
    annotate,
    become,
    change,
    create,
    delete,
    linger,
    patch,
    release,
    scenario,
    wait,
)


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
    # Without a gate, the scheduler would race with the creation of the claim.
    gates = [{"name": "example.com/claim"}]
    yield create(pod("one", volumes=[{"name": "data", "ephemeral": source}], schedulingGates=gates))
    yield change("Pod/one", schedulingGates=None)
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
    yield create(pod("one", image="exit:0", volumes=uses(), restartPolicy="Never"))
    yield delete("PersistentVolumeClaim/data")
    yield delete("Pod/one")


@scenario()
def volumes_that_nothing_can_delete():
    nfs = {"hostPath": None, "nfs": {"server": "nfs.example.com", "path": "/"}}
    sources = {"path": {}, "csi": {"csi": csi()}, "nfs": nfs}
    yield create(
        *(
            volume(name, persistentVolumeReclaimPolicy="Delete", **source)
            for name, source in sources.items()
        )
    )
    yield create(*(claim(name, volumeName=f"$NS-{name}") for name in sources))
    yield [delete(f"PersistentVolumeClaim/{name}") for name in sources]
    yield change("PersistentVolume/$NS-path", claimRef=None)


@scenario()
def claim_loses_its_volume():
    yield create(volume("one"))
    yield create(claim())
    yield release("PersistentVolumeClaim/data"), delete("PersistentVolume/$NS-one")
    yield release("PersistentVolume/$NS-one")
    yield create(pod("one", volumes=uses()))
    yield create(volume("one")), wait(5)


@scenario()
def volumes_that_are_reserved():
    yield create(claim(), claim("block", volumeMode="Block"), claim("rival", volumeName="$NS-one"))
    yield (
        create(volume("one", claimRef=claim_ref()), volume("block", claimRef=claim_ref("block"))),
        wait(5),
    )
    yield create(
        volume("second", claimRef=claim_ref()),
        volume("stale", claimRef=claim_ref() | {"uid": "other"}),
    )
    yield delete("PersistentVolumeClaim/data")
    yield create(claim())


@scenario()
def claim_in_use_is_deleted():
    yield create(volume("one"), claim(volumeName="$NS-one"), claim("unbound"))
    yield create(pod("one", volumes=uses()))
    yield delete("PersistentVolumeClaim/data"), delete("PersistentVolume/$NS-one")
    yield create(pod("two", volumes=[uses("unbound")[0] | {"name": "first"}, *uses()]))
    yield delete("Pod/two"), delete("Pod/one")


@scenario()
def ephemeral_volume_meets_a_foreign_claim():
    source = {"volumeClaimTemplate": {"spec": claim()["spec"]}}
    yield create(claim("one-data"))
    yield create(pod("one", volumes=[{"name": "data", "ephemeral": source}]))
    yield delete("PersistentVolumeClaim/one-data")
    yield create(volume("one")), wait(5)
    yield delete("Pod/one", "Foreground")


@scenario(placement=True)
def provisioner_gives_up_on_a_node():
    yield create(storage_class("$NS.example.com", late=True))
    yield create(claim(), claim("other"))
    yield create(
        pod("one", volumes=uses(), nodeSelector={HOST: "node-a"}),
        pod("two", volumes=uses("other"), nodeSelector={HOST: "node-a"}),
    )
    yield (
        annotate("PersistentVolumeClaim/data", {"volume.kubernetes.io/selected-node": None}),
        wait(4),
    )
    yield delete("Pod/two"), wait(2)


@scenario(placement=True)
def volumes_limit_the_nodes():
    yield create(meta(volume("one"), labels={"failure-domain.beta.kubernetes.io/zone": "zone-b"}))
    yield create(claim())
    yield create(
        pod("one", volumes=uses()), pod("far", volumes=uses(), nodeSelector={ZONE: "zone-a"})
    )


@scenario(nodes=nodes("ab"), placement=True)
def volume_is_attached_and_moves():
    yield create(volume("one", csi=csi()), claim(volumeName="$NS-one"))
    yield create(pod("one", volumes=uses(), nodeName="node-a"))
    yield patch("VolumeAttachment/*/status", status={"attached": True})
    yield create(pod("two", volumes=uses(), nodeName="node-b"))
    yield become("exit:0", "one"), wait(3)
    yield patch("VolumeAttachment/*/status", status={"attached": True})
    yield delete("Pod/two")


@scenario(nodes=nodes("ab"), placement=True)
def attachments_of_an_idle_pod_and_of_a_removed_node():
    attached = patch("VolumeAttachment/*/status", status={"attached": True})
    yield create(volume("one", csi=csi()), claim(volumeName="$NS-one"))
    yield create(pod("one", image="missing:1", volumes=uses(), nodeName="node-a"))
    yield attached, wait(2)
    yield linger(), delete("Pod/one"), wait(2)
    yield create(pod("two", volumes=uses(), nodeName="node-b"))
    yield attached, wait(2)
    yield delete("Node/node-b")
    yield delete("Pod/two", gracePeriodSeconds=0)


@scenario()
def claim_of_an_in_tree_provisioner():
    yield create(storage_class("kubernetes.io/aws-ebs"))
    yield create(claim())


@scenario(placement=True)
def storage_capacity_chooses_the_node():
    driver = thing("CSIDriver", "$NS.example.com", spec={"storageCapacity": True})
    room = {"capacity": "9Gi", "nodeTopology": {"matchLabels": {HOST: "node-b"}}}
    yield create(driver, storage_class("$NS.example.com", late=True))
    yield create(claim())
    yield create(pod("one", volumes=uses()))
    yield create(thing("CSIStorageCapacity", storageClassName="$NS", **room))
