"""What a node writes about its drivers, its volumes in use and their sizes."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from podling.kube import kinds
from podling.kube.objects import csi_volumes
from podling.node.kubelet.csi import expansion, node_fields, secrets, specs
from podling.node.kubelet.csi.calls import CsiError
from podling.node.kubelet.csi.driver_info import Capability, DriverInfo
from podling.node.kubelet.csi.node_report import DriverReport, UseReport
from podling.node.kubelet.csi.requests import Requests
from tests.node.kubelet.builders import UID, pod
from tests.node.kubelet.csi.bench import Bench, claiming, persistent
from tests.node.kubelet.fields.effects import flat
from tests.node.kubelet.registration.api_tap import Tap
from tests.node.kubelet.virtual_node import now, on_virtual_node
from tests.virtual_time import in_virtual_time

A = DriverInfo("a", Path(), "/k", "1", 0, {}, frozenset({Capability.STAGE_UNSTAGE_VOLUME}))


@on_virtual_node
async def test_the_csi_node_follows_each_change_of_a_driver(node) -> None:
    await node.start()
    report = DriverReport(node.kubelet._csi_context())

    async def listed():
        found, own = [
            await node.client.get(kind, "node-1") for kind in (kinds.CSI_NODE, kinds.NODE)
        ]
        assert found["metadata"]["ownerReferences"] == [
            {"apiVersion": "v1", "kind": "Node", "name": "node-1", "uid": own["metadata"]["uid"]}
        ]
        entries = [
            (d["name"], d["nodeID"], d.get("topologyKeys"), d.get("allocatable"))
            for d in found["spec"].get("drivers") or ()
        ]
        return own["metadata"].get("annotations", {}).get(
            "csi.volume.kubernetes.io/nodeid"
        ), entries

    other, driver = ("b", "1", None, None), A
    await report.add(replace(A, name="b"))
    for change, entry in [
        ({}, ("1", None, None)),
        ({"volume_limit": 2**40}, ("1", None, {"count": 2**31 - 1})),
        ({"volume_limit": 1}, ("1", None, {"count": 1})),
        ({"node_id": "2"}, ("2", None, {"count": 1})),
        ({"topology": {"z": "x", "r": "y"}}, ("2", ["r", "z"], {"count": 1})),
    ]:
        await report.add(driver := replace(driver, **change))
        assert await listed() == (f'{{"a":"{entry[0]}","b":"1"}}', [other, ("a", *entry)])
    await node.client.delete(kinds.NODE, "node-1")
    await node.create(kinds.NODE, "node-1")
    await report.add(driver)
    assert len((await listed())[1]) == 2
    await report.keep({"b"})
    assert await listed() == ('{"b":"1"}', [other])
    await report.keep(())
    assert await listed() == (None, [])
    with pytest.raises(CsiError, match='reported "z":"o" but existing label is "z":"x"'):
        await report.add(replace(A, topology={"z": "o"}))


@on_virtual_node
async def test_a_volume_is_attached_only_if_the_node_and_the_attachment_say_so(node) -> None:
    await node.start()
    used, name = ["kubernetes.io/csi/a^h"], csi_volumes.attachment_name("a", "h", "node-1")
    report = UseReport(node.kubelet._csi_context(), used.copy)

    async def set_status(kind, name, **status):
        await node.client.patch(kind, name, {"status": status}, subresource="status")
        await asyncio.sleep(1)
        return (await node.client.get(kind, name))["status"]

    await report.start()
    with pytest.raises(CsiError, match=f"timed out waiting for VolumeAttachment {name}"):
        await report.attachment("a", "h")
    assert round(now()) == 120
    spec = {"attacher": "a", "nodeName": "node-1", "source": {"persistentVolumeName": "v"}}
    await node.create(
        kinds.VOLUME_ATTACHMENT, name, spec=spec, metadata={"name": name, "finalizers": ["a/b"]}
    )
    status = await set_status(
        kinds.NODE,
        "node-1",
        volumesAttached=[{"name": used[0], "devicePath": ""}],
        volumesInUse=None,
    )
    assert status["volumesInUse"] == used
    with pytest.raises(CsiError, match="is not attached"):
        await report.attachment("a", "h")
    await set_status(kinds.VOLUME_ATTACHMENT, name, attached=True)
    assert await report.attachment("a", "h") == {}
    await set_status(kinds.VOLUME_ATTACHMENT, name, attachmentMetadata={"k": "v"})
    assert await report.attachment("a", "h") == {"k": "v"}
    await node.client.delete(kinds.VOLUME_ATTACHMENT, name)
    with pytest.raises(CsiError, match="is being detached"):
        await report.attachment("a", "h")
    used.clear()
    report.changed()
    await asyncio.sleep(1)
    assert "volumesInUse" not in (await node.client.get(kinds.NODE, "node-1"))["status"]
    await report.stop()


@on_virtual_node
async def test_an_inline_volume_gets_a_secret_of_its_pod_s_namespace(node) -> None:
    async def read(name):
        owner = pod(volumes=[{"name": "v", "csi": {"nodePublishSecretRef": {"name": name}}}])
        return await secrets.read(
            node.client,
            Requests(owner, *specs.of_pod(owner, {}), A, {}, ""),
            "nodePublishSecretRef",
        )

    await node.create(kinds.SECRET, "text", stringData={"a": "b", "empty": ""})
    await node.create(kinds.SECRET, "binary", data={"a": "/w=="})
    assert await read("text") == {"a": "b", "empty": ""}
    for name, why in (("binary", "UTF-8"), ("none", "not found")):
        with pytest.raises(CsiError, match=f"nodePublishSecretRef default/{name} failed: .*{why}"):
            await read(name)


def test_each_request_has_all_its_fields() -> None:
    source = {
        "driver": "a",
        "volumeHandle": "h",
        "fsType": "xfs",
        "readOnly": True,
        "volumeAttributes": {"k": "v"},
    }
    owner = pod(volumes=[{"name": "v"}], securityContext={"fsGroup": 0})
    volume = {"metadata": {"name": "pv"}, "spec": {"csi": source, "mountOptions": ["o"]}}
    driver = replace(A, capabilities={*A.capabilities, Capability.VOLUME_MOUNT_GROUP})
    requests = Requests(owner, *specs.of_pod(owner, {"v": volume}), driver, {}, "stage")
    path, secret = f"/k/pods/{UID}/volumes/kubernetes.io~csi/pv/mount", {"s": "t"}
    named = {"volume_id": "h", "staging_target_path": "/k/stage"}
    how = named | {
        "fs_type": "xfs",
        "mount_flags": ["o"],
        "volume_mount_group": "0",
        "mode": "SINGLE_NODE_WRITER",
        "secrets/s": "t",
    }
    contexts = {"publish_context/p": "q", "volume_context/k": "v"}
    assert flat(requests.stage({"p": "q"}, secret)) == how | contexts
    assert flat(requests.publish({"p": "q"}, secret, {})) == how | contexts | {
        "target_path": path,
        "readonly": True,
    }
    assert flat(requests.expand(7, secret)) == how | {"volume_path": path, "required_bytes": 7}
    assert flat(requests.stats()) == named | {"volume_path": path}


@pytest.mark.parametrize(
    ("state", "pending", "waits"),
    [
        ("", "False", False),
        ("", "True", True),
        ("NodeResizePending", "False", True),
        ("NodeResizeInProgress", "False", True),
        ("NodeResizeInfeasible", "True", False),
        ("ControllerResizeInProgress", "True", False),
    ],
)
def test_the_steps_of_an_expansion_keep_what_others_wrote(state, pending, waits) -> None:
    conditions = [{"type": "Other"}, {"type": "FileSystemResizePending", "status": pending}]
    states = {"allocatedResourceStatuses": {"storage": state, "other": "x"}} if state else {}
    claim = {"status": {"conditions": conditions, **states}}
    begun = {"allocatedResourceStatuses": {"storage": "NodeResizeInProgress"}}
    assert expansion.waits_for_node(claim) == waits
    assert expansion.started(claim) == (begun if state == "NodeResizePending" else {})
    assert expansion.finished(claim, "2") == {
        "capacity": {"storage": "2"},
        "conditions": conditions[:1],
        "allocatedResourceStatuses": {"storage": None} if state else None,
    }
    failed = expansion.failed(claim, "why", 0, infeasible=False)
    *kept, error = failed.pop("conditions")
    assert (failed, kept) == ({}, conditions)
    assert [error[key] for key in ("type", "status", "message")] == [
        "NodeResizeError",
        "True",
        "failed to expand pvc with why",
    ]


@pytest.mark.parametrize(
    ("mode", "known", "note", "due"),
    [
        ("Many", 1, "", True),
        ("Many", 2, "", False),
        ("Once", 1, "", False),
        ("Many", 1, "node-expansion-not-required", False),
    ],
)
def test_every_node_expands_a_shared_volume(mode, known, note, due) -> None:
    claim = {
        "metadata": {"annotations": {f"volume.kubernetes.io/{note}": "true"}},
        "spec": {"accessModes": [f"ReadWrite{mode}"]},
        "status": {"capacity": {"storage": "2"}},
    }
    assert expansion.grew_elsewhere(claim, known) == due


@in_virtual_time
async def test_only_what_has_changed_about_a_driver_is_written(tmp_path) -> None:
    async with Bench(tmp_path) as bench:
        await bench.connect()
        report = DriverReport(bench.context())
        driver = A
        for change, writes in [
            ({}, ["PATCH", "POST"]),
            ({}, []),
            ({"volume_limit": 2}, ["PUT"]),
            ({"topology": {"z": "x"}}, ["PATCH", "PUT", "PUT"]),
            ({}, []),
        ]:
            await report.add(driver := replace(driver, **change))
            await report.keep({"a"})
            assert [each for each in bench.tap.take() if each != "GET"] == writes


@in_virtual_time
async def test_volumes_in_use_are_written_once_unless_the_outcome_is_unknown(tmp_path) -> None:
    async with Bench(tmp_path) as bench:
        await bench.connect()
        report = await bench.started(UseReport(bench.context(), (used := []).copy))

        async def writes(names, seconds=1):
            used[:] = names
            report.changed()
            await asyncio.sleep(seconds)
            return len(bench.tap.take())

        bench.api.watch_delay = lambda: 20
        assert [await writes(names) for names in ("", "", "a", "a", "")] == [1, 0, 1, 0, 1]
        bench.tap.answers["PATCH"] = 500
        assert await writes("a") > 2
        bench.tap.answers.clear()
        assert await writes("", 30) == 1
        await bench.client.delete(kinds.NODE, "n")
        await asyncio.sleep(30)
        assert await writes("a") == 0
        with pytest.raises(CsiError, match="timed out"):
            await UseReport(bench.context(call=1), list).attachment("a", "h")


def test_a_csi_node_keeps_its_metadata_and_belongs_to_its_node() -> None:
    own = {"metadata": {"name": "n", "uid": "1"}}
    old = {"metadata": {"resourceVersion": "7"}}
    owner = {"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "1"}
    assert node_fields.csi_node(own, old, [node_fields.entry(A)]) == {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": "n", "resourceVersion": "7", "ownerReferences": [owner]},
        "spec": {"drivers": [{"name": "a", "nodeID": "1", "topologyKeys": None}]},
    }
    assert not node_fields.is_owner(own, old)
    assert node_fields.is_same({"topologyKeys": []}, {"allocatable": {}})
    assert not node_fields.is_same({"name": "a"}, {"name": "b"})


@in_virtual_time
async def test_a_secret_may_be_empty_and_in_any_namespace_of_a_persistent_volume() -> None:
    tap = Tap()
    volume = persistent()
    volume["spec"]["csi"]["ref"] = {"namespace": "other", "name": "s"}
    requests = Requests(pod(), *specs.of_pod(claiming(), {"v": volume}), A, {}, "")
    for secret, entries in (({}, {}), ({"data": {"k": None}}, {"k": ""})):
        tap.answers["GET other/secrets/s"] = secret
        assert await secrets.read(tap.client, requests, "ref") == entries
