"""Stand-ins without a runtime; tests/machines/test_servers.py runs the real servers."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.official_images.catalogue import IMAGES
from podling.node.runtime.official_images.stand_in import NotInstalled, StandIn, find_program


def stand_in(
    name: str, root: Path, volumes: dict[str, Path]
) -> tuple[StandIn, cri.ContainerConfig]:
    mounts = [cri.Mount(container_path=at, host_path=str(path)) for at, path in volumes.items()]
    config = cri.ContainerConfig(mounts=mounts)
    return StandIn(replace(IMAGES[name], programs=("sh",)), config, root, os.defpath), config


def test_the_version_of_the_tag_is_found_or_the_newest_or_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    image = replace(IMAGES["postgres"], programs=("v*",))
    with pytest.raises(NotInstalled, match="apt install postgresql, or dnf install postgresql-"):
        find_program(image, "postgres:15", "")
    for version in (9, 15, 17):
        Path(f"v{version}").touch()
    assert find_program(image, "postgres:15.4-alpine", "") == "v15"
    assert find_program(image, "postgres:16", "") == "v17"


def test_a_volume_takes_the_place_of_the_image_s_directory(tmp_path: Path) -> None:
    made, config = stand_in("nginx", tmp_path / "root", {"/usr/share/nginx": tmp_path})
    made.mount()
    targets = {mount.container_path for mount in config.mounts}
    assert "/etc/nginx" in targets
    assert "/usr/share/nginx/html" not in targets
    assert config.stop_signal == cri.SIGQUIT


def test_without_namespaces_paths_are_relocated_and_volumes_left_untouched(tmp_path: Path) -> None:
    root, volume = tmp_path / "root", tmp_path / "volume"
    volume.mkdir()
    (volume / "a.conf").write_text("root /www;")
    targets = "/etc/nginx/conf.d", "/www", "/www/a.conf", "/unnamed"
    made, config = stand_in("nginx", root, dict.fromkeys(targets, volume))
    assert made.relocate(["cat", "/www/a.conf", "/www2"]) == ("cat", f"{root}/www/a.conf", "/www2")
    assert (root / "etc/nginx/conf.d/a.conf").read_text() == f"root {root}/www;"
    assert (root / "www/a.conf").read_text() == "root /www;"
    assert [mount.container_path for mount in config.mounts] == ["/www/a.conf", "/unnamed"]
