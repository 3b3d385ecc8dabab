"""What a volume's record and mount points become, for each answer of a driver."""

import contextlib
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import grpc
import pytest

from podling.node.kubelet.csi import specs
from podling.node.kubelet.csi.calls import Code, CsiError, DriverError
from podling.node.kubelet.csi.context import CsiTimings
from podling.node.kubelet.csi.driver_info import Capability, DriverInfo
from podling.node.kubelet.csi.node_volume import NodeVolume
from podling.node.kubelet.csi.records import Records, VolumeRecord
from podling.node.kubelet.csi.requests import Requests
from tests.node.kubelet.builders import UID, pod

SOURCE = {"metadata": {"name": "pv"}, "spec": {"csi": {"driver": "d", "volumeHandle": "h"}}}
(SPEC,) = specs.of_pod(pod(volumes=[{"name": "v"}]), {"v": SOURCE})


class Scene(grpc.GenericRpcHandler):
    """One volume, and a driver that does nothing but fail with `codes`."""

    def __init__(self, root: Path) -> None:
        self.calls, self.codes, self.records = [], {}, Records(root)
        self.target = root / SPEC.target_path
        self.driver = DriverInfo(
            "d", root / "s", "/k", "1", 0, {}, {Capability.STAGE_UNSTAGE_VOLUME}
        )
        context = SimpleNamespace(root=root, timings=CsiTimings())
        self.volume = NodeVolume(
            VolumeRecord("d", "h", targets={UID: []}), self.records, context, None
        )
        self.volume.staging_path = SPEC.staging_path

    def service(self, details):
        step = details.method.rpartition("/Node")[2].removesuffix("Volume")

        async def answer(request, context):
            (record,) = self.records.read()
            assert record.staging_path if "tage" in step else record.targets[UID]
            assert context.time_remaining() < 200
            self.calls.append(step)
            if step in self.codes:
                await context.abort(self.codes[step], "no")
            return b""

        return grpc.unary_unary_rpc_method_handler(answer)

    async def mount(self) -> None:
        requests = Requests(pod(), SPEC, self.driver, {}, SPEC.staging_path)
        await self.volume.stage(self.driver, requests.stage({}, {}))
        await self.volume.publish(self.driver, SPEC, requests.publish({}, {}, {}))

    async def release(self) -> str:
        try:
            await self.volume.release(UID, {"d": self.driver}.get)
        except CsiError as error:
            assert self.records.read()
            return str(error).removeprefix(f"{self.target} ")
        assert not (self.records.read() or self.target.parent.parent.exists())
        return ""


@pytest.fixture
async def scene(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # The whole path may be too long for a socket's address.
    made = Scene(tmp_path)
    server = grpc.aio.server(handlers=[made])
    server.add_insecure_port("unix:s")
    await server.start()
    yield made
    await server.stop(None)


@pytest.mark.parametrize("step", ["Stage", "Publish"])
@pytest.mark.parametrize(
    ("mount", "unmount", "error"),
    [
        (None, Code.NOT_FOUND, ""),
        (None, Code.INTERNAL, "Internal"),
        (Code.INTERNAL, Code.INTERNAL, ""),
        (Code.ABORTED, Code.INTERNAL, "Internal"),
        (Code.INTERNAL, Code.DEADLINE_EXCEEDED, "DeadlineExceeded"),
    ],
)
async def test_a_failed_unmount_counts_only_if_something_may_be_mounted(
    scene, step, mount, unmount, error
) -> None:
    scene.codes = {f"Un{step.lower()}": unmount} | ({step: mount} if mount else {})
    with pytest.raises(DriverError) if mount else contextlib.nullcontext():
        await scene.mount()
    assert await scene.release() == (error and f"rpc error: code = {error} desc = no")
    scene.codes.clear()
    assert await scene.release() == ""
    assert step == "Publish" or scene.calls.count("Unpublish") <= 1


@pytest.mark.parametrize("is_link", [True, False])
async def test_a_link_is_removed_only_once_the_driver_confirms(scene, is_link) -> None:
    await scene.mount()
    scene.target.symlink_to("elsewhere") if is_link else scene.target.touch()
    scene.codes["Unpublish"] = Code.NOT_FOUND
    assert await scene.release() == "is still published after the driver's call" * is_link
    scene.codes.clear()
    assert await scene.release() == ""


async def test_a_volume_is_staged_once_per_use_and_unstaged_if_the_driver_still_can(scene) -> None:
    for capabilities in (scene.driver.capabilities, ()):
        scene.volume.record.targets[UID] = []
        await scene.mount()
        (record,) = scene.driver.socket.parent.glob("*.json")
        written = record.stat().st_ino, record.stat().st_mtime_ns
        await scene.mount()
        assert (record.stat().st_ino, record.stat().st_mtime_ns) == written
        scene.driver = replace(scene.driver, capabilities=capabilities)
        assert await scene.release() == ""
    use = ["Stage", "Publish", "Publish", "Unpublish"]
    assert scene.calls == [*use, "Unstage", *use]


async def test_a_missing_or_dead_socket_is_named_and_worth_another_try(scene, tmp_path) -> None:
    (tmp_path / "dead").touch()
    for name in ("dead", "missing"):
        scene.driver = replace(scene.driver, socket=tmp_path / name)
        with pytest.raises(DriverError, match=f"code = Unavailable .*/{name}"):
            await scene.mount()


def test_a_long_message_of_a_driver_is_cut_to_fit_an_event() -> None:
    assert 500 < len(str(DriverError(Code.INTERNAL, "x" * 5000))) < 1024
