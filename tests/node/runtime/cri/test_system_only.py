"""Stand-ins see only the system outside the homes, and no container sees a backup."""

import os
import sys
import tempfile
from pathlib import Path

import pytest

from podling.node import container_notes
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime.shim.isolation import backup_places
from tests import abilities
from tests.node.runtime.cri.shop_containers import execute, run, volume
from tests.node.runtime.launched import PATH, ShimProcess
from tests.node.runtime.served import Node

pytestmark = [pytest.mark.also_as_root, pytest.mark.ci]

BACKUP = "backups/podling-20270101T000000Z.tar.gz"
FILES = ("data/orders", "tools/bin/tool", "tools/lib/part", BACKUP, "passphrase", "restic/config")
EARLIER = {container_notes.OF_EARLIER_DEPLOY: "true"}


@pytest.fixture
def disk(folder, monkeypatch):
    """A directory that is neither the system's, nor a home, nor in /tmp, with known backups."""
    (folder / "home").mkdir()
    monkeypatch.setenv("HOME", str(folder / "home"))
    # Landlock leaves /var/tmp open, but an ordinary user can write nowhere else.
    with tempfile.TemporaryDirectory(dir="/var/tmp" if os.geteuid() else "/var/lib") as name:
        disk = Path(name)
        for each in FILES:
            (disk / each).parent.mkdir(parents=True, exist_ok=True)
            (disk / each).write_text(f"{each}\n")
        backup_places.remember_folder(disk / "backups")
        backup_places.remember(disk / "passphrase", disk / "restic")
        yield disk


@pytest.fixture(params=["mounts", "landlock"][: 1 if os.geteuid() else 2])
async def node(request, folder, disk):
    has_mounts = request.param == "mounts"
    abilities.require(abilities.PRIVATE_MOUNTS if has_mounts else abilities.LANDLOCK)
    shim = ShimProcess(folder, mounts=has_mounts)
    assert shim.start("homes", "no-cgroups"), shim.errors()
    served = Node(folder, shim)
    path = f"{disk}/tools/bin:{os.path.dirname(sys.executable)}:{PATH}"
    await served.start(images={"shop": MappedImage(["true"])}, environment={"PATH": path})
    yield served
    await served.stop()
    shim.close()


async def readable(node, container, disk, names=FILES):
    done = await execute(node, container, "cat", *(disk / each for each in names))
    return done.stdout.decode().split()


async def test_a_stand_in_sees_the_system_its_programs_and_its_volumes(node, disk):
    container = await run(node, "sleep", "600", image="python")
    assert await readable(node, container, disk) == ["tools/bin/tool", "tools/lib/part"]
    program = "import pwd, ssl, tempfile; pwd.getpwuid(0); tempfile.TemporaryFile(dir='/var/tmp')"
    done = await execute(node, container, "python3", "-c", program)
    assert done.exit_code == 0, done.stderr


async def test_a_volume_gives_even_a_backup(node, disk):
    mounts = [volume(disk / "backups", readonly=True), volume(disk / "data")]
    container = await run(node, "sleep", "600", image="python", mounts=mounts)
    assert await readable(node, container, disk, ["data/orders", BACKUP]) == ["data/orders", BACKUP]


async def test_a_mapped_program_sees_all_but_the_backups_even_later_ones(node, disk):
    container = await run(node, "sleep", "600")
    later = BACKUP.replace("2027", "2028")
    (disk / later).write_text("later\n")
    assert await readable(node, container, disk, [*FILES, later]) == [*FILES[:3]]


async def test_the_container_of_an_earlier_deploy_keeps_what_it_saw(node, disk):
    container = await run(node, "sleep", "600", image="python", annotations=EARLIER)
    assert await readable(node, container, disk) == [*FILES]


async def test_a_container_that_fails_on_a_hidden_path_is_told_the_remedy(node, disk):
    container = await run(node, "cat", str(disk / "data/orders"), image="python")
    note = (await node.ended(container)).annotations[container_notes.PATH_NOT_GIVEN]
    assert f"{disk}/data/orders" in note and "hostPath volume" in note
