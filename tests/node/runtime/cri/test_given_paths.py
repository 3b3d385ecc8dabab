"""Containers on the node's files get nothing of a home but what they are given."""

import os
import sys
import tempfile
from pathlib import Path

import pytest

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage
from tests import abilities
from tests.node.runtime.cri.shop_containers import execute, run, volume
from tests.node.runtime.installed import install
from tests.node.runtime.launched import PATH, ShimProcess
from tests.node.runtime.served import Node
from tests.waiting import until

pytestmark = [pytest.mark.also_as_root, pytest.mark.ci]

FILES = (
    "Documents/thesis", "shop/app", "named/data", "lib/code", "lib/.env", "tools/1/bin/tool",
    ".ssh/key", ".podling/pki/ca.key", "volume/inner/file", "fixed/file",
)  # fmt: skip
RESTRICTED = {"no_new_privs": True, "capabilities": {"drop_capabilities": ["ALL"]}}
CONNECT = "import socket, sys; socket.socket(socket.AF_UNIX).connect(sys.argv[1])"
confined = pytest.mark.parametrize("node", ["landlock"], indirect=True)


@pytest.fixture
def home(folder, monkeypatch):
    home = folder / "home"
    for name in FILES:
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(f"{name}\n")
    (home / "tools/1/lib/python3/site-packages").mkdir(parents=True)
    (home / "tools/1/lib/python3/site-packages/lib.pth").write_text(str(home / "lib"))
    (home / "tools/current").symlink_to("1")
    (home / ".podling/run").mkdir()
    monkeypatch.setenv("HOME", str(home))
    return home


@pytest.fixture(params=["mounts", "landlock"])
async def node(request, folder, home):
    has_mounts = request.param == "mounts"
    abilities.require(abilities.PRIVATE_MOUNTS if has_mounts else abilities.LANDLOCK)
    shim = ShimProcess(folder, mounts=has_mounts, hidden=str(home / ".podling"))
    shim.socket = home / ".podling/run/shim.sock"
    assert shim.start("homes", "no-cgroups", request.param), shim.errors()
    env = {"DATA": f"--data={home}/named", "KEY": f"{home}/.ssh/key", "OWN": "$(CHOSEN)"}
    image = MappedImage(["true"], project=str(home / "shop"), env=env)
    served = Node(folder, shim)
    path = f"{home}/tools/current/bin:{home}:{os.path.dirname(sys.executable)}:{PATH}"
    await served.start(images={"shop": image}, environment={"PATH": path})
    yield served
    await served.stop()
    shim.close()


async def test_only_what_is_given_can_be_read_whatever_the_pod_names(node, home):
    closed = str(home / "Documents")
    names = [*FILES, "tools/current/bin/tool"]
    script = f"cat {' '.join(f'{home}/{name}' for name in names)} 2>/dev/null; true"
    envs = [{"key": key, "value": closed.encode()} for key in ("PYTHONPATH", "CHOSEN")]
    container = await run(
        node, "sh", "-c", script, f"{closed}/thesis", envs=envs, working_dir=closed
    )
    await node.ended(container)
    assert node.log().split() == ["shop/app", "named/data", "lib/code", *["tools/1/bin/tool"] * 2]


async def test_a_stand_in_of_another_version_is_given_its_installation(node, home, monkeypatch):
    monkeypatch.delenv("PYENV_ROOT", raising=False)
    for version in "3.77", "3.78":
        install(home / f".pyenv/versions/{version}.1/bin/python{version}", f"{version}.1")
    script = f"python; {home}/.pyenv/versions/3.78.1/bin/python3.78 2>/dev/null; true"
    await node.ended(await run(node, "sh", "-c", script, image="python:3.77"))
    assert node.log() == "Version 3.77.1\n"


async def test_only_a_writable_volume_can_be_changed(node, home):
    mounts = [volume(home / "volume"), volume(home / "fixed", readonly=True)]
    container = await run(node, "sleep", "60", mounts=mounts)
    script = f"cd {home}; mv volume/inner/file volume; for f in $*; do echo >$f; rm $f; done"
    others = [name for name in FILES if not name.startswith("volume")]
    await execute(node, container, "sh", "-c", script, "sh", *others)
    assert [(home / name).read_text().strip() for name in others] == others
    assert (home / "volume/file").exists()
    assert (await execute(node, container, "cat", home / "fixed/file")).stdout == b"fixed/file\n"
    assert (await execute(node, container, "sh", "-c", "mktemp && ls /")).exit_code == 0


async def test_a_failure_on_a_closed_path_is_noted_and_one_in_the_project_is_not(node, home):
    notes = []
    for number, path in enumerate((home / "shop/missing", home / "Documents/thesis")):
        container = await run(node, "cat", str(path), log_path=f"main/{number}.log")
        status = await node.ended(container)
        notes.append(status.annotations.get(container_notes.PATH_NOT_GIVEN, ""))
        await node.cri.RemovePodSandbox(
            cri.RemovePodSandboxRequest(pod_sandbox_id=node.server.table.sandboxes()[0].id)
        )
    assert notes[0] == ""
    assert f"{home}/Documents/thesis" in notes[1] and "hostPath" in notes[1]


@pytest.mark.parametrize("node", ["mounts"], indirect=True)
@pytest.mark.parametrize(("security", "code"), [({}, 0), (RESTRICTED, 1)])
async def test_a_restricted_pod_gets_no_entry_of_tmp_by_naming_it(node, security, code):
    with tempfile.NamedTemporaryFile(dir="/tmp", suffix=".txt") as file:
        container = await run(node, "cat", file.name, linux={"security_context": security})
        assert (await node.ended(container)).exit_code == code


@pytest.mark.parametrize("node", ["mounts"], indirect=True)
async def test_nor_does_the_pod_of_a_project_s_user(node):
    with tempfile.NamedTemporaryFile(dir="/tmp", suffix=".txt") as file:
        sandbox = await node.sandbox(annotations={container_notes.CONFINED: "always"})
        container = await node.create(sandbox, "cat", file.name, image={"image": "busybox"})
        await node.start_container(container)
        assert (await node.ended(container)).exit_code == 1


@confined
async def test_a_link_in_place_of_a_sub_path_opens_nothing_to_a_later_command(node, home):
    mounts = [volume(home / "volume"), volume(home / "volume/inner")]
    container = await run(node, "sleep", "60", mounts=mounts)
    swap = f"cd {home}/volume; rm -r inner; ln -s ../Documents inner"
    assert (await execute(node, container, "sh", "-ec", swap)).exit_code == 0
    assert (await execute(node, container, "cat", home / "Documents/thesis")).exit_code == 1


@confined
async def test_a_command_can_signal_its_container_and_neither_can_signal_the_machine(node):
    script = f"kill -0 {os.getpid()} || kill -0 $PPID || echo $$; exec sleep 60"
    container = await run(node, "sh", "-c", f"exec 2>/dev/null; {script}")
    await until(node.log, "the container's PID")
    for pid, code in ((os.getpid(), 1), (int(node.log()), 0)):
        assert (await execute(node, container, "sh", "-c", f"kill -0 {pid}")).exit_code == code
    environment = Path(f"/proc/{os.getpid()}/environ")
    assert (await execute(node, container, "cat", environment)).exit_code == 1


@pytest.mark.parametrize("node", ["landlock", "landlock-4"], indirect=True)
async def test_the_shims_socket_is_closed(node, home):
    container = await run(node, "sleep", "60")
    for path in (node.shim.socket, "../.podling/run/shim.sock"):
        result = await execute(node, container, "python3", "-c", CONNECT, path)
        assert b"PermissionError" in result.stderr
