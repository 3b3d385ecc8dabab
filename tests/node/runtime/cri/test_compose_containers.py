"""Containers with the notes that make them behave as compose services, through CRI."""

import json
import os
import resource

import grpc
import pytest

from podling.node import container_notes as notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images.image_store import ImageStore
from tests import abilities
from tests.node.images import made_images
from tests.node.images.registry import serving
from tests.node.runtime.cri.image_calls import pull
from tests.node.runtime.cri.packed_shop import packed_shop, start
from tests.node.runtime.launched import ShimProcess
from tests.node.runtime.served import Node
from tests.waiting import until

pytestmark = [pytest.mark.ci, pytest.mark.also_as_root, abilities.needs(abilities.PRIVATE_MOUNTS)]
LEVELS = pytest.mark.parametrize("level", ["", "process"])
USER = {"security_context": {"run_as_user": {"value": 1000}, "supplemental_groups": [1000]}}
SERVER = """
import signal, subprocess, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
code = "import signal, sys; sys.stdin.read(); print('worker', len(signal.sigpending()))"
worker = subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE)
print("up", flush=True)
signal.sigwait([signal.SIGTERM])
worker.communicate()
print("done")
"""


@pytest.fixture
def store(folder):
    return ImageStore(folder / "images")


@pytest.fixture
def image(folder, tmp_path):
    return packed_shop(folder, tmp_path)


def volume(node, path):
    (folder := node.folder / f"volume{path.replace('/', '-')}").mkdir(exist_ok=True)
    folder.chmod(0o777)
    return folder, cri.Mount(container_path=path, host_path=str(folder))


def packed_mount(image, path, below):
    spec = cri.ImageSpec(image=image.image, user_specified_image=image.image)
    return cri.Mount(container_path=path, image=spec, image_sub_path=below, readonly=True)


@pytest.mark.parametrize("code", ["/code", "/home/app/web", "/usr/src/app"])
async def test_the_code_and_its_volumes_are_at_both_paths(node, store, image, code):
    folder, mount = volume(node, f"{code}/data")
    inside = await start(node, image, "web", mounts=[mount], annotations={notes.CODE_AT: code})
    script = f"pwd; echo a >new; echo b >/app/data/file; cat /app/new {code}/data/file; show; tool"
    assert await inside("sh", "-c", script) == f"{code}\na\nb\nold found\ntool"
    assert (folder / "file").exists()
    assert store.damaged() == []


@pytest.mark.parametrize(
    ("level", "code"), [("", "/app"), ("", "/code"), ("", "/app/web"), ("process", "/code")]
)
async def test_read_only_code_has_writable_volumes(node, store, image, level, code):
    folder, mount = volume(node, f"{code}/new/data")
    given = {notes.CODE_AT: code, notes.CODE_READ_ONLY: "true"}
    inside = await start(node, image, "web", level, mounts=[mount], annotations=given)
    said = await inside("touch", "a", "/app/src/b", f"{code}/new/data/c")
    assert said.count("Permission denied" if level else "Read-only file system") == 2
    assert os.listdir(folder) == ["c"]
    assert await inside("show") == "old found"
    assert store.damaged() == []


async def test_writable_code_is_refused_inside_a_volume(node, image):
    values = {"mounts": [volume(node, "/srv")[1]], "annotations": {notes.CODE_AT: "/srv/web"}}
    with pytest.raises(grpc.RpcError, match="would not reach the volume at /srv"):
        await start(node, image, "web", **values)


async def test_another_user_writes_in_its_code_its_home_and_a_filled_volume(node, store, image):
    _, mount = volume(node, "/data")
    given = {notes.FILL_VOLUMES: json.dumps({"/data": "/app"})}
    inside = await start(node, image, "web", mounts=[mount], annotations=given, linux=USER)
    script = "echo | tee -a src/shop.py src/new ~/new /data/src/shop.py /data/src/new; id -u"
    assert await inside("sh", "-c", script) == "1000"
    assert store.damaged() == []


@LEVELS
async def test_volumes_are_filled_once_from_code_and_seeds(node, image, level):
    sources = {"/app/src": "/app/src", "/app/up": "/run/podling/seed-0", "/app/etc": "/etc"}
    folders, mounts = zip(*(volume(node, path) for path in sources), strict=True)
    values = {
        "mounts": [*mounts, packed_mount(image, "/run/podling/seed-0", "app/src")],
        "annotations": {notes.FILL_VOLUMES: json.dumps(sources)},
    }
    await start(node, image, "first", level, **values)
    assert [(each / "shop.py").exists() for each in folders] == [True, True, False]
    assert os.listdir(folders[2]) == []
    (folders[1] / "shop.py").write_text("mine")
    await start(node, image, "second", level, **values)
    assert (folders[1] / "shop.py").read_text() == "mine"


async def test_a_volume_in_place_of_the_code_gets_a_working_environment(node, image):
    given = {notes.CODE_AT: "/code", notes.FILL_VOLUMES: json.dumps({"/code": "/code"})}
    inside = await start(node, image, "web", mounts=[volume(node, "/code")[1]], annotations=given)
    assert await inside("show") == "old found"


async def test_a_real_image_fills_a_volume_and_names_its_user(node):
    files = {"etc/passwd": b"web:x:101:102::/:/bin/sh\n", "srv/a": b"old", "srv/b": b"b"}
    links = {"data": made_images.link("data", "/srv"), "srv/c": made_images.link("srv/c", "/etc")}
    layers = [made_images.layer(files), made_images.layer({"srv/a": b"new", **links})]
    async with serving() as registry:
        name = registry.push("a:1", made_images.image([made_images.programs("id"), *layers]))
        await pull(node, name)
    folder, mount = volume(node, "/data")
    container = await node.run(
        "/bin/id",
        image=cri.ImageSpec(image=name),
        mounts=[mount],
        annotations={notes.FILL_VOLUMES: json.dumps({"/data": "/data"})},
        linux={"security_context": {"run_as_username": "web:123"}},
    )
    await node.ended(container)
    assert node.log().startswith("uid=101(web) gid=123")
    assert sorted(os.listdir(folder)) == ["a", "b", "c"]
    assert ((folder / "a").read_text(), os.readlink(folder / "c")) == ("new", "/etc")


@pytest.mark.parametrize(("level", "is_nested"), [("", False), ("", True), ("process", False)])
async def test_a_stand_in_mounts_a_packed_project(node, image, level, is_nested):
    mounts = [packed_mount(image, "/site", "app"), packed_mount(image, "/one", "app/src/shop.py")]
    mounts += [volume(node, "/site/new/data")[1]] * is_nested
    script = (
        "ls /site/node_modules; cmp /one /site/src/shop.py && echo same; touch /site/new/data/a"
    )
    container = await node.create(
        await node.sandbox(level=level),
        *("sh", "-c", script if is_nested else script.rpartition(";")[0]),
        image=cri.ImageSpec(image="debian" if level else "python"),
        mounts=mounts,
    )
    await node.start_container(container)
    assert ((await node.ended(container)).exit_code, node.log()) == (0, "tool\nsame\n")


async def test_a_named_user_has_the_id_of_the_official_images(node):
    linux = {"security_context": {"run_as_username": "postgres:www-data"}}
    python = cri.ImageSpec(image="python")
    await node.ended(await node.run("sh", "-c", "id -u; id -g", image=python, linux=linux))
    assert node.log() == "999\n33\n"


@LEVELS
@pytest.mark.parametrize(
    "script",
    [
        'python3 -c "$0"; echo next',
        'python3 -c "$0" | cat',
        'python3 -c "$0" & wait',
        """sh -c 'python3 -c "$0"; true' "$0"; true""",
        'exec python3 -c "$0"',
        # As in pnpm 12, a shell that ignores the signal waits for the wrapper's end.
        """exec bash -c 'exec 3> >(trap "" TERM; read a); python3 -c "$0" 3>&-; true' "$0\"""",
    ],
)
async def test_the_stop_signal_reaches_a_wrapped_server_but_not_its_workers(node, level, script):
    container = await node.create(
        await node.sandbox(level=level),
        *("sh", "-c", script, SERVER),
        image=cri.ImageSpec(image="python"),
        annotations={notes.SIGNAL_ALL: "true"},
    )
    await node.start_container(container)
    await until(lambda: "up" in node.log(), "the server")
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=20))
    assert node.log() == "up\nworker 0\ndone\n"
    assert (await node.status(container)).exit_code in (0, 143)


async def test_a_container_that_was_stopped_has_not_completed(node):
    values = {"image": cri.ImageSpec(image="python"), "annotations": {notes.MAY_COMPLETE: "true"}}
    container = await node.run("python3", "-c", SERVER, **values)
    await until(lambda: "up" in node.log(), "the server")
    await node.cri.StopContainer(cri.StopContainerRequest(container_id=container, timeout=20))
    assert (await node.status(container)).reason == "Stopped"
    assert (await node.ended(await node.run("true", name="b", **values))).reason == "Completed"


async def test_an_earlier_shim_does_without_signal_all_and_refuses_ulimits(folder):
    node = Node(folder, ShimProcess(folder))
    try:
        assert node.shim.start("no-cgroups", "no-later-features"), node.shim.errors()
        await node.start()
        container = await node.run("true", annotations={notes.SIGNAL_ALL: "true"})
        assert (await node.ended(container)).exit_code == 0
        with pytest.raises(grpc.RpcError, match="cannot set ulimits"):
            await node.run("true", name="other", annotations={notes.ULIMITS: "[[7, 9, 9]]"})
    finally:
        await node.stop()
        node.shim.close()


@LEVELS
async def test_ulimits_are_capped_at_the_node_s(node, image, level):
    given = {notes.ULIMITS: json.dumps([(resource.RLIMIT_NOFILE, 100, -1)])}
    inside = await start(node, image, "web", level, annotations=given)
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    assert await inside("sh", "-c", "ulimit -Sn; ulimit -Hn") == f"100\n{hard}"
