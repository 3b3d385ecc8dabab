"""The user and the program paths of a mapped image, through CRI."""

import asyncio
import shutil

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage
from tests import abilities
from tests.node.runtime.launched import shares_shim
from tests.node.runtime.served import Node

pytestmark = [pytest.mark.also_as_root, abilities.needs(abilities.OTHER_USERS)]

SPEC = cri.ImageSpec(image="127.0.0.1:1/controller:7")


async def restart(node: Node, image: MappedImage) -> None:
    await node.stop()
    await node.start(images={"127.0.0.1:1/controller": image})


async def output(node: Node, container: str, *command: str) -> str:
    result = await node.cri.ExecSync(cri.ExecSyncRequest(container_id=container, cmd=command))
    return (result.stdout + result.stderr).decode()


@shares_shim
async def test_the_user_of_the_image_applies_unless_the_container_has_one(node: Node) -> None:
    await restart(node, MappedImage(["sleep", "60"], "65532:77"))
    status = await node.images.ImageStatus(cri.ImageStatusRequest(image=SPEC))
    assert status.image.uid.value == 65532
    script = ("sh", "-c", "echo $(id -u):$(id -g)")
    assert await output(node, await node.run(image=SPEC), *script) == "65532:77\n"
    linux = {"security_context": {"run_as_user": {"value": 5}}}
    assert await output(node, await node.run(name="b", image=SPEC, linux=linux), *script) == "5:0\n"


@shares_shim
@pytest.mark.parametrize("level", ["", "process"])
async def test_a_path_stands_for_its_program_in_the_command_and_in_exec(node: Node, level) -> None:
    paths = {"/manager": [shutil.which("sleep")], "/bin2/say": ["echo", "$(WHO)"], "ask": ["echo"]}
    await restart(node, MappedImage(["false"], paths=paths))
    envs = [cri.KeyValue(key="WHO", value=b"ann")]
    sandbox = await node.sandbox(level=level)
    container = await node.create(sandbox, "/manager", "60", image=SPEC, envs=envs)
    await node.start_container(container)
    await restart(node, MappedImage(["false"]))  # A container keeps what it started with.
    assert await output(node, container, "/bin2/say", "hello") == "ann hello\n"
    assert await output(node, container, "ask", "/manager") == "/manager\n"


@shares_shim
async def test_scripts_find_the_paths_even_of_a_program_out_of_reach(node: Node, tmp_path) -> None:
    abilities.require(abilities.CONTAINERS)
    tmp_path.chmod(0o700)
    built = shutil.copy(shutil.which("echo"), tmp_path / "built")
    paths = {"/opt/echo": [str(built)], "/say": ["echo", "a  b"]}
    await restart(node, MappedImage(["sleep", "60"], "65532", paths))
    container = await node.run(image=SPEC)
    assert await output(node, container, "sh", "-c", "/opt/echo hi; /say c") == "hi\na  b c\n"


@shares_shim
@pytest.mark.parametrize("level", ["", "process"])
async def test_a_variable_leads_to_its_volume_at_every_level(node: Node, tmp_path, level) -> None:
    await restart(node, MappedImage(["sleep", "60"]))
    volume = tmp_path / "volume"
    volume.mkdir()
    mounts = [cri.Mount(container_path="/data", host_path=str(volume))]
    envs = [cri.KeyValue(key="DATA", value=b"/data"), cri.KeyValue(key="OTHER", value=b"/database")]
    sandbox = await node.sandbox(level=level)
    container = await node.create(sandbox, image=SPEC, envs=envs, mounts=mounts)
    await node.start_container(container)
    assert await output(node, container, "sh", "-c", 'echo $OTHER >"$DATA/file"') == ""
    assert (volume / "file").read_text() == "/database\n"


@pytest.mark.ci
@pytest.mark.parametrize("read_only", [False, True])
async def test_a_writable_project_is_private_and_live(node: Node, tmp_path, read_only) -> None:
    abilities.require(abilities.CONTAINERS)
    await restart(node, MappedImage(["sleep", "600"], project=str(tmp_path), writable=True))
    security = {"run_as_user": {"value": 5}, "readonly_rootfs": read_only}
    tmp_path.chmod(0o755)
    container = await node.run(image=SPEC, linux={"security_context": security})
    assert bool(await output(node, container, "touch", "own")) == read_only
    assert not (tmp_path / "own").exists()
    assert "No such file" in await output(node, container, "cat", "late")
    (tmp_path / "late").touch()
    async with asyncio.timeout(30):
        await output(node, container, "sh", "-c", "until [ -e late ]; do sleep 0.02; done")
