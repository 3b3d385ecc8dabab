"""What the controllers of volumes write and report, and when."""

import pytest

from podling.kube.objects import meta, own_volumes, volume_retention
from podling.kube.objects.volume_retention import Retention
from tests import manifests
from tests.controlplane.bench import Bench, on_bench
from tests.twin import objects as a

CLAIM, VOLUME = "PersistentVolumeClaim", "PersistentVolume"
SELECTED = "volume.kubernetes.io/selected-node"
PROVISIONED = {"pv.kubernetes.io/provisioned-by": "example.com/disk"}
DELETER = "external-provisioner.volume.kubernetes.io/finalizer"
GONE = {"namespace": "default", "name": "gone", "uid": "0"}


class Folders:
    """Stands for the disk, whose threads virtual time does not have."""

    def __init__(self):
        self.handles = set()
        self.broken = False

    async def make(self, csi):
        self._check()
        self.handles.add(csi["volumeHandle"])

    async def remove(self, csi):
        self._check()
        self.handles.discard(csi["volumeHandle"])

    def _check(self):
        if self.broken:
            raise OSError("broken")


@pytest.fixture
def provisioning(tmp_path):
    names = "persistentvolume-binder persistentvolume-expander pv-protection pvc-protection"
    with Bench(
        names, folders=Folders(), volume_directory=tmp_path, local_path=True
    ).running() as bench:
        yield bench


def told(bench):
    """Return the last Event about each object."""
    return {e["involvedObject"]["name"]: f"{e['type']} {e['reason']}" for e in bench.link.events}


def named_class(name, *arguments, **fields):
    return a.meta(a.storage_class(*arguments, **fields), name=name)


def test_the_life_of_a_local_volume(provisioning):
    bench, folders = provisioning, provisioning.folders
    local = a.storage_class("rancher.io/local-path", late=True, allowVolumeExpansion=True)
    bench.create(local, a.meta(a.node("a"), labels={a.HOST: "host"}), a.claim())
    assert list(bench.events) == ["Normal WaitForFirstConsumer"]
    bench.patch(CLAIM, metadata={"annotations": {SELECTED: "gone"}})
    assert "Warning ProvisioningFailed" in bench.events
    assert SELECTED not in meta.annotations(bench.get(CLAIM))
    assert bench.events["Warning ProvisioningFailed"].endswith("there is no node gone")
    bench.wait(30)
    folders.broken = True
    bench.patch(CLAIM, metadata={"annotations": {SELECTED: "node-a"}})
    assert bench.events["Warning ProvisioningFailed"].endswith("broken")
    assert bench.timers == [(30, "REPEATING")]
    folders.broken = False
    bench.rests_for(30)
    assert "Normal ProvisioningSucceeded" in bench.events
    [made] = bench.sent("POST persistentvolumes")
    assert made["metadata"]["finalizers"] == [DELETER]
    assert made["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"] == [a.term(a.HOST, "host")]
    assert folders.handles == {f"node-a/pvc-{meta.uid(bench.get(CLAIM))}"}
    bench.change(CLAIM, resources={"requests": {"storage": "2Gi"}})
    assert (*bench.events, *bench.sources) == ("Normal VolumeResizeSuccessful", "volume_expand")
    assert (
        bench.status(CLAIM)["capacity"]
        == bench.get(VOLUME)["spec"]["capacity"]
        == {"storage": "2Gi"}
    )
    bench.change(VOLUME, persistentVolumeReclaimPolicy="Retain")
    assert list(meta.finalizers(bench.get(VOLUME))) == ["kubernetes.io/pv-protection"]
    bench.delete(CLAIM)
    assert (bench.status(VOLUME)["phase"], len(folders.handles)) == ("Released", 1)
    folders.broken = True
    bench.change(VOLUME, persistentVolumeReclaimPolicy="Delete")
    assert bench.events == {"Warning VolumeFailedDelete": "broken"}
    assert bench.timers == [(30, "REPEATING")]
    assert bench.sent("DELETE *")[0]["preconditions"].keys() == {"uid", "resourceVersion"}
    folders.broken = False
    bench.rests_for(30)
    assert (bench.all(VOLUME), folders.handles) == ([], set())


def test_what_the_own_drivers_provision(provisioning):
    bench = provisioning
    bench.create(
        a.node("a", unschedulable=True),
        a.storage_class(own_volumes.SHARED, reclaimPolicy="Retain"),
        named_class("local", own_volumes.LOCAL),
        named_class("options", own_volumes.SHARED, mountOptions=["ro"]),
    )
    snapshot = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "x"}
    refused = {
        "block": {"volumeMode": "Block"},
        "restored": {"dataSource": snapshot},
        "tuned": {"volumeAttributesClassName": "fast"},
        "choosy": {"selector": {}},
        "options": {"storageClassName": "options"},
        "nowhere": {"storageClassName": "local"},
    }
    bench.create(*(a.claim(name, **spec) for name, spec in refused.items()))
    failed = [each for each in bench.link.events if each["reason"] == "ProvisioningFailed"]
    assert {each["involvedObject"]["name"] for each in failed} == refused.keys()
    assert bench.timers == [(30, "REPEATING")]
    assert any(each.endswith("there is no node that takes pods") for each in bench.told)
    bench.create(a.claim("filled", dataSourceRef=snapshot | {"apiGroup": "example.com"}))
    assert "Normal Provisioning" in bench.events
    bench.create(a.claim(accessModes=["ReadWriteOnce", "ReadWriteMany", "ReadOnlyMany"]))
    [volume] = bench.all(VOLUME)
    assert volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    bench.change("Node", unschedulable=False)
    bench.create(a.claim("alone", storageClassName="local", accessModes=["ReadWriteOncePod"]))
    assert bench.status(f"{CLAIM}/alone")["phase"] == "Bound"


@on_bench("persistentvolume-binder")
def test_why_a_claim_waits(bench):
    successors = {
        "aws-ebs": "ebs.csi.aws.com",
        "azure-disk": "disk.csi.azure.com",
        "azure-file": "file.csi.azure.com",
        "cinder": "cinder.csi.openstack.org",
        "portworx-volume": "pxd.portworx.com",
        "vsphere-volume": "csi.vsphere.vmware.com",
        "gce-pd": "pd.csi.storage.gke.io",
    }
    bench.create(
        a.storage_class(),
        *(named_class(name, f"kubernetes.io/{name}") for name in successors),
        a.volume("small", "1Mi"),
        a.volume("taken", claimRef=GONE),
    )
    claims = {
        "classless": ({"storageClassName": ""}, "Normal FailedBinding"),
        "unknown": ({"storageClassName": "none"}, "Warning ProvisioningFailed"),
        "static": ({}, "Warning ProvisioningFailed"),
        "small": ({"volumeName": "$NS-small"}, "Warning VolumeMismatch"),
        "taken": ({"volumeName": "$NS-taken"}, "Warning FailedBinding"),
    } | {name: ({"storageClassName": name}, "Normal ExternalProvisioning") for name in successors}
    bench.create(*(a.claim(name, **spec) for name, (spec, _) in claims.items()))
    assert told(bench) == {name: event for name, (_, event) in claims.items()}
    assert bench.sources == {"persistentvolume-controller"}
    for name, driver in successors.items():
        keys = (f"volume.{beta}kubernetes.io/storage-provisioner" for beta in ("", "beta."))
        assert meta.annotations(bench.get(f"{CLAIM}/{name}")) == dict.fromkeys(keys, driver)
    bench.create(a.claim("undecided", storageClassName=None))
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    bench.patch("StorageClass/default", metadata={"annotations": default})
    assert [(meta.name(c), c["spec"]["storageClassName"]) for c in bench.sent("PUT *")] == [
        ("undecided", "default")
    ]


@on_bench("persistentvolume-binder pv-protection")
def test_what_becomes_of_a_volume_whose_claim_is_gone_or_took_another(bench):
    def volume(name, policy="Delete", reference=GONE, notes=None, **spec):
        made = a.volume(name, claimRef=reference, persistentVolumeReclaimPolicy=policy, **spec)
        return a.meta(made, name=name, annotations=notes)

    bench.create(
        a.claim(volumeName="other"), a.claim("block", volumeMode="Block", storageClassName="")
    )
    bench.create(
        volume("recycled", "Recycle"),
        volume("host"),
        volume("temporary", hostPath={"path": "/tmp/nonexistent/twin"}),
        volume("nfs", hostPath=None, nfs={"server": "nfs.invalid", "path": "/"}),
        volume("csi", csi=a.csi()),
        volume("namesake", "Retain", GONE | {"name": "data"}),
        volume("spare", reference=a.claim_ref(), notes=PROVISIONED),
        volume("reserved", "Retain", a.claim_ref(), PROVISIONED),
        volume(
            "chosen", reference=a.claim_ref(), notes={"pv.kubernetes.io/bound-by-controller": "yes"}
        ),
    )
    failed = {"recycled": "Recycle", "host": "Delete", "nfs": "Delete"}
    assert told(bench) == {name: f"Warning VolumeFailed{how}" for name, how in failed.items()}
    assert {meta.name(each): each["status"]["phase"] for each in bench.all(VOLUME)} == {
        **dict.fromkeys(failed, "Failed"),
        **dict.fromkeys(("csi", "namesake", "spare"), "Released"),
        **dict.fromkeys(("reserved", "chosen"), "Available"),
    }
    assert bench.status(f"{VOLUME}/nfs")["message"].endswith("no deletable volume plugin matched")
    assert bench.get(f"{VOLUME}/reserved")["spec"]["claimRef"].keys() == {
        "apiVersion",
        "kind",
        "name",
        "namespace",
    }
    assert not meta.annotations(bench.get(f"{VOLUME}/chosen"))
    assert "message" not in bench.status(f"{VOLUME}/csi")
    assert "claimRef" not in bench.get(f"{VOLUME}/chosen")["spec"]
    bench.create(volume("files", reference=a.claim_ref("block")))
    assert {
        e["involvedObject"]["kind"] for e in bench.link.events if e["reason"] == "VolumeMismatch"
    } == {CLAIM, VOLUME}
    with bench.lagging(CLAIM):
        bench.create(a.claim("new", volumeName="new"))
        bench.create(volume("new", reference=a.claim_ref("new")))
        assert bench.status(f"{VOLUME}/new")["phase"] == "Bound"


@on_bench("persistentvolume-binder pvc-protection pv-protection volumeattributesclass-protection")
def test_a_bound_claim_and_what_it_protects(bench):
    tuned = {"volumeAttributesClassName": "web"}
    attributes = a.thing("VolumeAttributesClass", driverName="x", parameters={"iops": "1"})
    bench.create(attributes, a.volume("v", "2Gi", csi=a.csi(), **tuned), a.claim(**tuned))
    assert bench.status(CLAIM) == {
        "phase": "Bound",
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "2Gi"},
        "currentVolumeAttributesClassName": "web",
    }
    marks = {
        f"pv.kubernetes.io/{each}": "yes" for each in ("bind-completed", "bound-by-controller")
    }
    assert meta.annotations(bench.get(CLAIM)) == marks
    bench.change(VOLUME, claimRef=None, capacity={"storage": "3Gi"})
    assert (bench.status(VOLUME)["phase"], bench.status(CLAIM)["capacity"]) == (
        "Bound",
        {"storage": "2Gi"},
    )
    bench.change(VOLUME, claimRef=GONE)
    assert (bench.status(CLAIM), *bench.events) == ({"phase": "Lost"}, "Warning ClaimMisbound")
    bench.delete("VolumeAttributesClass")
    bench.delete(VOLUME)
    assert not bench.events
    with bench.lagging("Pod"):
        bench.create(a.pod(volumes=a.uses(), nodeName="node-a"), a.pod("unbound", volumes=a.uses()))
        bench.delete(CLAIM)
        assert bench.all("VolumeAttributesClass")
        bench.delete("Pod/p")
        bench.rests_for(4)
        assert bench.all(CLAIM) == bench.all("VolumeAttributesClass") == []


@on_bench("ephemeral-volume pvc-protection")
def test_the_claim_of_an_ephemeral_volume(bench):
    given = {"labels": a.WEB, "annotations": {"note": "x"}}
    template = {"metadata": given, "spec": a.claim()["spec"]}
    volumes = [{"name": "tmp", "ephemeral": {"volumeClaimTemplate": template}}, *a.uses()]
    bench.create(a.claim("p-tmp"), a.pod("plain"))
    bench.create(a.pod(volumes=volumes, nodeName="node-a", metadata={"finalizers": a.HOLD}))
    assert (*bench.events, *bench.sources) == ("Warning FailedBinding", "ephemeral_volume")
    bench.delete(CLAIM)
    with bench.refusing("POST *"):
        bench.patch(CLAIM, metadata={"finalizers": None})
        assert bench.events == {
            "Warning FailedBinding": "ephemeral volume tmp: create PVC p-tmp: no"
        }
    bench.wait(9)
    assert (bench.get(CLAIM)["metadata"].items() > given.items(), bench.events) == (True, {})
    bench.delete(CLAIM)
    bench.delete("Pod/p")
    assert not bench.all(CLAIM)


@on_bench("persistentvolume-binder attachdetach")
def test_a_volume_is_attached_for_as_long_as_a_container_may_run(bench):
    def user(name, node):
        return a.pod(name, volumes=a.uses(), nodeName=node)

    bench.create(*a.nodes("ab"), a.volume("v", csi=a.csi()), a.claim())
    with bench.refusing("POST volumeattachments"):
        bench.create(user("p", "node-a"))
        assert (*bench.events, *bench.sources) == (
            "Warning FailedAttachVolume",
            "attachdetach-controller",
        )
    bench.become("ready")
    bench.report("VolumeAttachment/*", attachError={"message": "busy"})
    assert bench.events["Warning FailedAttachVolume"].endswith(": busy")
    bench.become("unready")
    assert not bench.events
    other = {"name": "kubernetes.io/iscsi/other", "devicePath": "/dev/x"}
    bench.report("Node/node-a", volumesAttached=[other])
    bench.report("VolumeAttachment/*", attached=True, attachError=None)
    assert list(bench.events) == ["Normal SuccessfulAttachVolume"]
    assert "resourceVersion" in bench.sent("PATCH nodes/*")[0]["metadata"]
    name = "kubernetes.io/csi/default.example.com^one"
    assert bench.status("Node")["volumesAttached"] == [other, {"name": name, "devicePath": ""}]
    bench.create(user("q", "node-b"))
    assert bench.events["Warning FailedAttachVolume"].endswith("already used by pod(s) p")
    bench.delete("Pod/p", grace=30)
    for field in ("initContainerStatuses", "ephemeralContainerStatuses"):
        idle = dict.fromkeys(("containerStatuses", "initContainerStatuses"))
        bench.report("Pod/p", **idle | {field: [{"name": "x", "state": {"running": {}}}]})
        assert not bench.writes
    bench.report("Node/node-a", volumesInUse=[name], conditions=None)
    states = [{"waiting": {"reason": "x"}}, {"terminated": {"exitCode": 0}}]
    bench.report(
        "Pod/p",
        ephemeralContainerStatuses=[{"name": str(n), "state": s} for n, s in enumerate(states)],
    )
    bench.rests_for(360)
    assert [each["spec"]["nodeName"] for each in bench.all("VolumeAttachment")] == ["node-b"]
    assert bench.status("Node")["volumesAttached"] == [other]
    bench.become("exit:0", "q")
    assert not bench.all("VolumeAttachment")


@on_bench("persistentvolume-binder attachdetach")
def test_a_node_gets_its_volume_once_it_is_managed_and_one_request_detaches_it(bench):
    node, user = a.node("a"), a.pod(volumes=a.uses(), nodeName="node-a")
    bench.create(a.meta(node, annotations=None), a.volume("v", csi=a.csi()), a.claim(), user)
    bench.patch("Node", metadata=node["metadata"])
    assert bench.writes == ["POST volumeattachments"]
    bench.patch("VolumeAttachment", metadata={"finalizers": a.HOLD})
    bench.delete("Pod")
    assert len(bench.sent("DELETE volumeattachments/*")) == 1


def test_a_volume_is_provisioned_only_on_request_and_only_once(provisioning):
    bench = provisioning
    asked = {"volume.kubernetes.io/storage-provisioner": own_volumes.SHARED}
    bench.create(
        a.storage_class(own_volumes.SHARED),
        named_class("late", own_volumes.SHARED, late=True),
        named_class("foreign", "example.com/disk"),
    )
    with bench.refusing("PUT persistentvolumeclaims/data"):
        bench.create(
            a.claim(),
            a.claim("foreign", storageClassName="foreign"),
            a.claim("unknown", storageClassName="unknown"),
            a.meta(a.claim("named", volumeName="other"), annotations=asked),
            a.meta(a.claim("late", storageClassName="late"), annotations=asked, finalizers=a.HOLD),
        )
        bench.delete(f"{CLAIM}/late")
        bench.patch(f"{CLAIM}/late", metadata={"annotations": {SELECTED: "node-a"}})
        assert not bench.folders.handles
        bench.patch(CLAIM, metadata={"annotations": asked})
        assert len(bench.sent("POST *")) == 1
        bench.patch(CLAIM, metadata={"labels": a.WEB})
        assert not bench.sent("POST *")


def test_only_the_folders_of_provisioned_volumes_of_the_own_drivers_are_removed(provisioning):
    def volume(name, driver=own_volumes.SHARED, **metadata):
        made = a.volume(
            name,
            csi={"driver": driver, "volumeHandle": name},
            claimRef=GONE,
            persistentVolumeReclaimPolicy="Delete",
        )
        return a.meta(made, **metadata)

    bench = provisioning
    bench.folders.handles |= {"static", "foreign", "held"}
    bench.create(
        a.volume("host"),
        volume("static"),
        volume("foreign", "example.com", annotations=PROVISIONED),
        volume("held", annotations=PROVISIONED, finalizers=a.HOLD),
    )
    assert bench.folders.handles == {"static", "foreign"}
    assert meta.finalizers(bench.get(f"{VOLUME}/*-held")) == a.HOLD
    bench.restart()
    assert not bench.writes


def test_the_directory_of_a_project_s_released_volume_is_kept_for_its_week(provisioning):
    bench = provisioning
    bench.folders.handles |= {"kept", "discarded"}
    for name in ("kept", "discarded"):
        csi = {"driver": own_volumes.SHARED, "volumeHandle": name}
        volume = a.volume(name, csi=csi, claimRef=GONE, persistentVolumeReclaimPolicy="Delete")
        retention = Retention(format=1, is_discarded=name == "discarded")
        bench.create(volume_retention.recorded(a.meta(volume, annotations=PROVISIONED), retention))
    assert bench.folders.handles == {"kept"}
    assert volume_retention.of(bench.get(f"{VOLUME}/*-kept")).until


@on_bench("persistentvolume-binder")
def test_a_volume_is_reclaimed_once_and_not_from_a_claim_that_the_cache_lacks(bench):
    released = {"claimRef": GONE, "persistentVolumeReclaimPolicy": "Delete"}
    bench.create(
        a.volume("temporary", hostPath={"path": "/tmp/nonexistent"}, **released),
        a.volume("local", on="node-a", hostPath=None, local={"path": "/nonexistent"}, **released),
    )
    assert bench.sent("DELETE *")[0]["preconditions"].keys() == {"resourceVersion"}
    assert bench.told == [
        "Warning VolumeFailedDelete: error getting deleter volume plugin for volume "
        '"default-local": no volume plugin matched'
    ]
    bench.restart()
    assert bench.writes == bench.told == []
    bench.create(a.claim(volumeName="other"))
    bench.patch(CLAIM, metadata={"finalizers": None})
    with bench.lagging(CLAIM):
        bench.delete(CLAIM)
        bench.create(a.claim())
        bench.create(a.volume("new", claimRef=a.claim_ref()))
        assert bench.writes == bench.told == []


@on_bench("ephemeral-volume")
def test_each_ephemeral_volume_gets_a_claim_that_its_pod_owns(bench):
    source = {"volumeClaimTemplate": {"spec": a.claim()["spec"]}}
    bench.create(a.pod(volumes=[{"name": name, "ephemeral": source} for name in "xy"]))
    owned = {
        "namespace": "default",
        "ownerReferences": [manifests.owner_reference(bench.get("Pod"))],
    }
    claims = [
        a.claim(f"p-{name}", storageClassName="default", volumeMode="Filesystem") for name in "xy"
    ]
    assert bench.sent("*")[:2] == [a.meta(each, **owned) | {"apiVersion": "v1"} for each in claims]
    bench.patch(CLAIM, metadata={"finalizers": None})
    with bench.lagging(CLAIM):
        bench.delete("Pod")
        bench.create(a.pod("q", volumes=[{"name": "x", "ephemeral": source}]))
        bench.become("ready")
        assert (bench.writes, bench.told) == (["POST persistentvolumeclaims"], [])


def test_a_deleted_volume_keeps_its_folder_until_the_last_user_of_its_claim_is_gone(provisioning):
    bench = provisioning
    sizes = {"requests": {"storage": "1Gi"}, "limits": {"storage": "9Gi"}}
    user = a.pod(volumes=a.uses(), nodeName="node-a")
    bench.create(a.storage_class(own_volumes.SHARED), a.claim(resources=sizes), user)
    assert bench.status(CLAIM)["capacity"] == sizes["requests"]
    for target in (VOLUME, CLAIM, "Pod"):
        bench.delete(target, grace=30)
        assert bench.folders.handles, target
    bench.delete("Pod")
    assert not bench.folders.handles
