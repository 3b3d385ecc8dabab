"""A volume with data stays with whichever wrote it: a database's stand-in, or a real image."""

import pytest

from podling.node import lasting_volumes
from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.written_volumes import WrittenVolumes, data_volume

POSTGRES, REDIS = IMAGES["postgres"], IMAGES["redis"]


def container(volumes, **variables):
    envs = [{"key": key, "value": value.encode()} for key, value in variables.items()]
    notes = lasting_volumes.annotations(volumes)
    return cri.ContainerConfig(image={"annotations": notes}, envs=envs)


def fill(folder):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "data").touch()
    return str(folder)


@pytest.mark.parametrize(
    ("image", "variables", "expected"),
    [
        (POSTGRES, {"OTHER": "/moved"}, "/inner"),
        (POSTGRES, {"PGDATA": "/moved/below"}, "/elsewhere"),
        (POSTGRES, {"PGDATA": "/no/volume"}, ""),
        (IMAGES["nginx"], {}, ""),
    ],
)
def test_the_data_is_in_the_innermost_volume_around_its_directory(image, variables, expected):
    volumes = {"/var": "/outer", "/var/lib/postgresql": "/inner", "/moved": "/elsewhere"}
    assert data_volume(image, container(volumes, **variables)) == expected


def test_a_stand_in_keeps_a_volume_with_data_even_if_the_cluster_moves(tmp_path):
    (tmp_path / "old/pvc").mkdir(parents=True)
    before = WrittenVolumes(tmp_path / "old")
    before.add(REDIS, container({"/data": str(tmp_path / "old/pvc")}))
    assert not before.is_of_stand_in(str(tmp_path / "old/pvc"), REDIS, is_stored=True)
    written = WrittenVolumes((tmp_path / "old").rename(tmp_path / "new"))
    volume = fill(tmp_path / "new/pvc")
    assert written.is_of_stand_in(volume, REDIS, is_stored=True)
    assert not written.is_of_stand_in(volume, POSTGRES, is_stored=False)
    assert not written.is_of_real_image(volume)
    written.add_real([volume], REDIS)
    assert not written.is_of_stand_in(volume, REDIS, is_stored=False)
    assert written.is_of_real_image(volume)


def test_a_real_images_files_count_wherever_two_volumes_overlap(tmp_path):
    written = WrittenVolumes(tmp_path / "volumes")
    unrelated = fill(tmp_path / "volumes/unrelated")
    inner = fill(tmp_path / "disk/real/inner")
    written.add_real([str(tmp_path), str(tmp_path / "disk/real")], None)
    assert written.is_of_real_image(inner)
    assert written.is_of_real_image(str(tmp_path / "disk"))
    assert not written.is_of_real_image(str(tmp_path / "disk/real/empty"))
    assert not written.is_of_real_image(unrelated), "a pod that sees all volumes wrote none"
