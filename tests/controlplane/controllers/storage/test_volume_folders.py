"""The directories of Podling's own volumes."""

from podling.controlplane.controllers.storage.volume_folders import VolumeFolders

CSI = {"driver": "local.podling.io", "volumeHandle": "node-a/pvc-1"}


async def test_a_folder_is_open_to_every_user_and_each_step_can_be_repeated(tmp_path):
    folders = VolumeFolders(tmp_path)
    folder = tmp_path / "local.podling.io/node-a/pvc-1"
    await folders.make(CSI)
    assert folder.stat().st_mode & 0o777 == 0o777
    assert not folder.parent.stat().st_mode & 0o022
    (folder / "rows").write_text("1")
    await folders.make(CSI)
    assert (folder / "rows").read_text() == "1"
    for _ in range(2):
        await folders.remove(CSI)
        assert not list(folder.parent.iterdir())
