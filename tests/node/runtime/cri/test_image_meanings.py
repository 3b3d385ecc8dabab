"""What an image name means on a node, row by row of the table in `container_images`."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.node import rootless
from podling.node.cripb import api_pb2 as cri
from podling.node.images.image_store import ImageStore
from podling.node.images.logins import Credentials
from podling.node.images.pulling import Puller
from podling.node.images.shared_store import SharedStore
from podling.node.runtime.cri.container_images import ContainerImages, StandInRules
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from tests import abilities
from tests.node.images.made_images import image, layer
from tests.node.images.registry import serving
from tests.node.runtime.installed import install
from tests.podling.operate.images.stores import put

pytestmark = pytest.mark.also_as_root

SHOP = image([layer({"file": b"shop"})], Entrypoint=["entry"], Cmd=["default"])
NOBODY = Credentials("", "", "", "")


@pytest.fixture
def store(tmp_path):
    return ImageStore(tmp_path / "images")


@pytest.fixture
def node(store, tmp_path):
    def node(*, has_roots=True, lenient=True, **rules):
        return ContainerImages(
            ImageTable({"mapped": ["app"]}), store, Puller(store, executor), lambda: has_roots,
            str(tmp_path), StandInRules(**rules), lenient,
        )  # fmt: skip

    with ThreadPoolExecutor(1) as executor:
        yield node


def container(name, *argv, pids=cri.CONTAINER, **values):
    linux = {"security_context": {"namespace_options": {"pid": pids}}}
    config = cri.ContainerConfig(image={"image": name}, linux=linux, **values)
    return ContainerRecord("c1", "s1", config, 0, argv, "")


def created(images, record, folder):
    sandbox = SandboxRecord("s1", cri.PodSandboxConfig(), 0, (), level="sandboxed")
    images.apply(record, sandbox, folder / "own")
    return record


@pytest.mark.parametrize(
    ("name", "usually", "as_process", "without_stand_ins"),
    [
        ("mapped:1", True, True, True),
        ("busybox", True, True, True),
        ("python", True, True, True),
        ("registry.k8s.io/pause:3.10", True, True, True),
        ("registry.k8s.io/pause:9.9", True, True, False),
        ("busybox:1.36", False, True, False),
        ("example.com/shop", False, True, False),
    ],
)
async def test_which_names_run_programs_of_the_node_without_a_pull(
    node, name, usually, as_process, without_stand_ins
):
    assert node().is_program(name, "") == usually
    assert node().is_program(name, "process") == as_process
    assert node(has_roots=False).is_program(name, "") == as_process
    assert node(never=True).is_program(name, "process") == without_stand_ins


async def test_another_machine_s_image_does_not_stop_the_pods_of_the_level_process(node, store):
    shared, name = SharedStore(store.folder), "example.com/shop:1"
    put(shared, name, b"shop")
    with pytest.raises(CriError, match="cannot run images"):
        node().check_runnable(name, "process")
    (held,) = shared.held().items()
    shared.drop([held], collect=False)
    shared.name_copy(name, held[1].manifest)
    node().check_runnable(name, "process")
    assert node().is_program(name, "process") and node().find(name)


async def test_only_a_name_that_the_node_knows_nothing_about_needs_an_explanation(node):
    reasons = [node().substitution(name, "process") for name in ("mapped", "redis:7", "shop")]
    assert reasons == ["", "", 'isolation level "process" cannot run images']


@abilities.needs(abilities.OTHER_USERS)
async def test_with_subordinate_ids_only_a_shell_runs_as_the_pods_root(node, monkeypatch, tmp_path):
    assert not node(first=True).is_program("redis:7", ""), "root can run the real image"
    monkeypatch.setenv(rootless.VARIABLE, "1000")
    assert [node().user(name) for name in ("python", "busybox", "alpine:3")] == [1000, 0, 0]
    assert created(node(), container("mapped"), tmp_path).as_node_user
    assert [node(first=True).is_program(name, "") for name in ("redis:7", "shop")] == [True, False]
    assert not node().is_program("redis:7", "")


async def test_only_busyboxs_sleep_as_an_init_ignores_sigterm(node):
    sleep = container("busybox:1.36", "sleep", "60")
    assert node().ignores_sigterm(sleep)
    assert not node(sleep_ignores_sigterm=lambda: False).ignores_sigterm(sleep)
    for other in (
        container("python", "sleep", "60"),
        container("busybox", "top"),
        container("busybox", "sleep", "60", pids=cri.POD),
    ):
        assert not node().ignores_sigterm(other)


async def test_only_a_stand_in_that_is_the_whole_image_is_named(node, tmp_path):
    program, images = install(tmp_path / "redis-server", "7.0.15"), node()
    for name, named in ("redis:7", program), ("busybox", ""), ("shop", ""):
        assert images.stand_in(name, await images.choose(cri.ImageSpec(image=name))) == named


@pytest.mark.parametrize(
    ("level", "has_roots", "way"),
    [
        ("process", False, "prepare the machine for real images"),
        ("process", True, "give the pod another RuntimeClass"),
        ("", True, "load the image"),
    ],
)
async def test_a_refusal_names_the_ways_on(node, tmp_path, level, has_roots, way):
    install(tmp_path / "python3", "3.11.2")
    images, name = node(has_roots=has_roots), "docker.io/library/python:1.5-slim"
    with pytest.raises(CriError) as caught:
        images.check_allowed(name, await images.choose(cri.ImageSpec(image=name)), level)
    ways = way, "image: docker.io/library/python:3.11)", f"image map {name}", "--substitutes any"
    assert all(each in str(caught.value) for each in ("version 3.11.2, not 1.5", *ways))


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, ("entry", "default")),
        ({"args": [b"arg"]}, ("entry", "arg")),
        ({"command": [b"own"]}, ("own",)),
        ({"command": [b"own"], "args": [b"arg"]}, ("own", "arg")),
    ],
)
async def test_a_command_replaces_the_entrypoint_and_arguments_the_default_ones(
    node, tmp_path, given, expected
):
    images = node()
    async with serving() as registry:
        name = registry.push("shop:1", SHOP)
        await images.pull(name, "", NOBODY)
    assert created(images, container(name, **given), tmp_path).argv == expected


async def test_a_stored_image_serves_without_its_registry_unless_the_node_is_strict(node):
    async with serving() as registry:
        name = registry.push("shop:1", SHOP)
        stored = await node().pull(name, "", NOBODY)
    images = node()
    assert (await images.pull(name, "", NOBODY)).id == stored.id
    assert images.substitution(name, "").startswith("failed to do request")
    with pytest.raises(CriError, match="set imagePullPolicy: IfNotPresent"):
        await node(lenient=False).pull(name, "", NOBODY)
    with pytest.raises(CriError, match="allow user namespaces"):
        await node(has_roots=False).pull(name, "", NOBODY)


async def test_a_mapping_is_suggested_only_for_an_image_that_was_never_private(node):
    async with serving() as registry:
        registry.user = "ann:secret"
        ann = Credentials("ann", "secret", "", "")
        name = registry.push("shop:1", SHOP)
        await node().pull(name, "", ann)
        registry.manifests.clear()
        for wanted, is_suggested in ((name, False), (f"{registry.address}/other:1", True)):
            with pytest.raises(CriError, match="not found") as caught:
                await node().pull(wanted, "", ann)
            assert ("podling image map" in str(caught.value)) == is_suggested
