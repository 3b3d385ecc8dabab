"""What containers see of the folder in which the node keeps its files, and the cluster its keys."""

import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from tests import abilities
from tests.node.runtime.launched import ShimProcess
from tests.node.runtime.served import Node
from tests.waiting import until

pytestmark = [pytest.mark.also_as_root, pytest.mark.ci]


@pytest.fixture
async def node(folder: Path) -> AsyncIterator[Node]:
    """Its shim hides the folder with all that the node has."""
    shim = ShimProcess(folder, hidden=str(folder))
    assert shim.start(), shim.errors()
    served = Node(folder, shim)
    await served.start()
    (folder / "ca.key").write_text("s3cret\n")
    try:
        abilities.require(abilities.PRIVATE_MOUNTS)
        yield served
    finally:
        await served.stop()
        shim.close()


async def run(node: Node, script: str, **values: object) -> str:
    """What a shell says that runs `script` in a container, which must succeed."""
    container = await node.run("sh", "-euc", script, **values)
    assert (await node.ended(container)).exit_code == 0, node.log()
    return node.log()


async def test_a_container_finds_its_own_and_nothing_else(node: Node) -> None:
    (node.folder / "volume").mkdir()
    (node.folder / "volume" / "note").write_text("mine\n")
    mount = cri.Mount(container_path="/etc/volume", host_path=str(node.folder / "volume"))
    script = f"""
! cat {node.folder}/ca.key; ! ls {node.folder}/cri.sock
pwd; echo a > $HOME/a; echo b > $TMPDIR/b; cat a $TMPDIR/b /etc/volume/note
echo changed > /etc/volume/note; grep -c web /etc/hosts
"""
    said = await run(node, script, mounts=[mount])
    assert [line for line in said.splitlines() if "No such file" not in line] == [
        "/pod", "a", "b", "mine", "1",
    ]  # fmt: skip
    assert (node.folder / "volume" / "note").read_text() == "changed\n"


async def test_there_is_no_way_around(node: Node) -> None:
    """Not by a command beside the container, nor through other mounts, namespaces or processes."""
    key = node.folder / "ca.key"
    host = cri.Mount(container_path="/host", host_path="/")
    script = f"""
! cat /host{key}; ! umount {node.folder}; ! cat /proc/{os.getpid()}/root{key}
! unshare --user --map-root-user --mount sh -c 'umount {node.folder} && cat {key}'
! nsenter --target {os.getpid()} --mount cat {key}; echo tried; sleep 60
"""
    container = await node.run("sh", "-c", f"({script}) 2>&1", mounts=[host])
    await until(lambda: "tried" in node.log(), "everything to be tried")
    beside = await node.cri.ExecSync(
        cri.ExecSyncRequest(container_id=container, cmd=["cat", str(key)], timeout=20)
    )
    assert beside.exit_code == 1
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=0))
    assert (await node.ended(container)).exit_code == 128 + signal.SIGKILL
    assert "s3cret" not in node.log()


async def test_a_container_finds_no_disk_and_can_make_none(node: Node) -> None:
    """On the disk there is everything that is hidden from it."""
    volume = cri.Mount(container_path="/podling-dev", host_path="/dev")
    # Other programs make private directories in /dev/shm, which `find` would fail to read.
    script = """
find /dev/ /podling-dev/ -ignore_readdir_race -name shm -prune -o \\
    -exec test -b {} -a -r {} \\; -print 2> /dev/null
! mknod disk b 7 0 2> /dev/null; echo > /dev/null; test -r /dev/urandom
"""
    assert await run(node, script, mounts=[volume]) == ""


async def test_a_relative_working_folder_does_not_lead_there(node: Node) -> None:
    container = await node.create(await node.sandbox(), "cat", "ca.key", working_dir=".")
    await node.start_container(container)
    assert (await node.ended(container)).exit_code == 1


async def test_a_volume_may_cover_the_folder_with_its_own_source(node: Node) -> None:
    """Such as one at /tmp, where tests keep whole clusters."""
    (node.folder / "volume").mkdir()
    above = str(node.folder.parent)
    mount = cri.Mount(container_path=above, host_path=str(node.folder / "volume"))
    said = await run(node, f"cd {above}; echo here > new; ls -A", mounts=[mount])
    assert said == "new\n"
    assert (node.folder / "volume" / "new").read_text() == "here\n"
