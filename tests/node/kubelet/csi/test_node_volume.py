"""What becomes of volumes when a driver, the kubelet or the machine fails."""

import errno
import os
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
from grpc import StatusCode

from podling.node.kubelet.csi.records import Records, VolumeRecord
from tests.node.kubelet.builders import pod
from tests.node.kubelet.csi.storage_node import DRIVER, PUBLISH, QUICK, STAGE, UNPUBLISH, UNSTAGE

FORMAT_1 = Path(__file__).with_name("records-1")


@pytest.fixture
async def driver(node):
    await node.claim()
    return await node.install()


@pytest.mark.ci
async def test_a_hanging_driver_delays_only_the_pods_of_that_volume(node, driver):
    driver.hang(STAGE, "data")
    await node.create_pod()
    await node.until(lambda: driver.requests(STAGE), "the call that hangs")
    await node.claim("other")
    await node.run("other", {"persistentVolumeClaim": {"claimName": "other"}})
    await node.create(pod(name="plain"))
    await node.until_running("plain")

    await node.delete()
    await node.until_pod(lambda each: each["status"]["phase"] == "Failed", "the pod to end")
    driver.release()
    await node.until_gone()
    assert driver.succeeded("data") == [STAGE, UNSTAGE]


@pytest.mark.release
@pytest.mark.parametrize("kubelet_changes", [{"csi": replace(QUICK, call=0.3)}])
async def test_a_call_has_a_deadline_and_is_repeated(node, driver):
    driver.hang(PUBLISH)
    await node.create_pod()
    assert "code = DeadlineExceeded" in await node.until_message("FailedMount")
    driver.release()
    await node.until_running()


@pytest.mark.parametrize(
    ("method", "undone"), [(STAGE, [UNSTAGE]), (PUBLISH, [STAGE, UNPUBLISH, UNSTAGE])]
)
async def test_a_call_that_failed_halfway_is_undone(node, driver, method, undone):
    driver.fail(method, code=StatusCode.INTERNAL, times=100, after=True)
    await node.create_pod()
    assert "rpc error: code = Internal" in await node.until_message("FailedMount")
    await node.remove()
    assert driver.succeeded() == undone
    await node.until_clean()


@pytest.mark.ci
async def test_a_volume_that_the_driver_rejects_does_not_keep_its_pod(node, driver):
    for method in (STAGE, UNSTAGE):
        driver.fail(method, code=StatusCode.INVALID_ARGUMENT, times=1000)
    await node.create_pod()
    assert "MountVolume.MountDevice failed" in await node.until_message("FailedMount")
    await node.remove()
    await node.until_clean()


@pytest.mark.ci
@pytest.mark.parametrize("then", ["nothing", "restart", "use"])
async def test_a_volume_that_the_driver_refuses_to_unstage_does_not_keep_its_pod(
    node, driver, then
):
    await node.run()
    driver.fail(UNSTAGE, times=10_000)
    await node.remove()
    assert "code = Internal" in await node.until_message("FailedUnmount")
    await node.until(lambda: len(driver.requests(UNSTAGE)) > 2, "the call to be repeated")
    if then == "use":
        await node.run("next")
        await node.remove("next")
    if then == "restart":
        await node.restart_kubelet()
    driver.release()
    await node.until_clean()
    assert driver.succeeded()[-2:] == [UNPUBLISH, UNSTAGE]


@pytest.mark.release
async def test_a_pod_stays_until_its_driver_is_back_and_has_unmounted(node, driver):
    await node.run()
    await driver.stop()
    await node.until_equal(node.listed_drivers, [])
    await node.delete()
    assert "not found in the list" in await node.until_message("FailedUnmount")
    assert await node.pod() is not None

    driver.fail(UNPUBLISH, times=2)
    await driver.start()
    await node.until_gone()
    assert driver.succeeded() == [STAGE, PUBLISH, UNPUBLISH, UNSTAGE]
    await node.until_clean()


@pytest.mark.ci
async def test_files_that_a_driver_leaves_at_the_mount_point_are_not_deleted(node, driver):
    await node.run()
    target = node.root / driver.requests(PUBLISH)[0].target_path
    target.unlink()
    target.mkdir()
    (target / "file").write_text("kept")
    driver.fail(UNPUBLISH, code=StatusCode.NOT_FOUND, times=1000)
    await node.delete(grace_period_seconds=0)
    assert "still has files" in await node.until_message("FailedUnmount")
    assert (target / "file").read_text() == "kept"


@pytest.mark.ci
async def test_a_restarted_kubelet_keeps_what_is_used_and_unmounts_the_rest(node, driver):
    await node.claim("other")
    await node.run()
    await node.run("other", {"persistentVolumeClaim": {"claimName": "other"}})
    await node.stop_kubelet()
    await node.delete("other", grace_period_seconds=0)
    await node.ready()
    await node.until(lambda: UNSTAGE in driver.succeeded("other"), "the orphan's release")
    await node.until(lambda: driver.succeeded("data") == [STAGE, PUBLISH] * 2, "the repetition")
    assert driver.succeeded("other") == [STAGE, PUBLISH, UNPUBLISH, UNSTAGE]
    await node.remove()
    await node.until_clean()


@pytest.mark.ci
async def test_after_a_reboot_a_pod_starts_only_when_its_volume_is_mounted_again(node, driver):
    await node.run()
    await node.run("gone")
    await node.stop_kubelet()
    driver.reboot()
    for name in ("web", "gone"):
        node.runtime.lose_sandbox(name)
    await node.delete("gone", grace_period_seconds=0)
    driver.hang(PUBLISH)
    await node.ready()
    await node.until(lambda: len(driver.requests(PUBLISH)) == 3, "the volume to be published")
    assert node.runtime.running("web") == []
    driver.release()
    await node.until(lambda: node.runtime.running("web"), "the container to run again")
    await node.remove()
    await node.until_clean()


def test_records_of_format_1_are_read_and_others_are_left_alone(tmp_path):
    shutil.copytree(FORMAT_1, tmp_path, dirs_exist_ok=True)
    (tmp_path / "later.json").write_text('{"format": 2, "driver": "d", "handle": "h"}')
    (tmp_path / "torn.json").write_text('{"form')
    target = "pods/uid-1/volumes/kubernetes.io~csi/pv-data/mount"
    staging = f"plugins/kubernetes.io/csi/{DRIVER}/3a6eb079/globalmount"
    record = VolumeRecord(DRIVER, "data", True, staging, {"uid-1": [target]})
    assert Records(tmp_path).read() == [record]
    for _ in range(2):
        Records(tmp_path).write(record.unique_name, b"")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["later.json", "torn.json"]


@pytest.mark.release
async def test_an_unreadable_record_is_written_anew_for_the_pods_that_remain(node, driver):
    await node.run()
    await node.stop_kubelet()
    (record,) = node.root.glob("csi/*.json")
    content = record.read_bytes()
    record.write_text('{"format": 2}')
    await node.ready()
    await node.until(lambda: record.read_bytes() == content, "the record")
    await node.remove()
    await node.until_clean()


@pytest.mark.release
async def test_a_driver_that_no_longer_stages_is_not_asked_to_unstage(node, driver):
    await node.run()
    await driver.stop()
    driver.reboot()
    await node.start(node.driver(capabilities=()))
    await node.remove()
    await node.until_clean()


@pytest.mark.release
async def test_a_rejected_volume_does_not_keep_its_pod_after_a_restart(node, driver):
    for method in (STAGE, UNSTAGE):
        driver.fail(method, code=StatusCode.INVALID_ARGUMENT, times=10_000)
    await node.create_pod()
    await node.until_message("FailedMount")
    await node.restart_kubelet()
    await node.remove()
    await node.until_clean()


@pytest.mark.release
async def test_a_link_that_the_driver_failed_to_remove_counts_as_published(node, driver):
    driver.fail(PUBLISH, times=100, after=True)
    driver.fail(UNPUBLISH, times=1)
    await node.create_pod()
    await node.until_message("FailedMount")
    await node.remove()
    assert driver.succeeded() == [STAGE, UNPUBLISH, UNSTAGE]


@pytest.mark.release
async def test_a_full_disk_stops_new_mounts_but_no_deletion(node, driver, monkeypatch):
    await node.run("one")
    await node.run("two")
    make_file = tempfile.mkstemp

    def full_for_records(suffix, prefix, folder):
        if folder == node.root / "csi":
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return make_file(suffix, prefix, folder)

    monkeypatch.setattr(tempfile, "mkstemp", full_for_records)
    await node.create_pod("three")
    assert "No space left" in await node.until_message("FailedMount", "three")
    for name in ("one", "three", "two"):
        await node.remove(name)
    assert len(driver.requests(PUBLISH)) == 2
    await node.until_clean()
