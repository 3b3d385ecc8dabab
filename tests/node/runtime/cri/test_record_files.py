"""Records outlast a restart and an upgrade, and only a sandbox's own files are removed."""

import json
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.images.descriptors import User
from podling.node.runtime import open_folders
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.cri.records import ContainerImage, ContainerRecord, SandboxRecord
from podling.node.runtime.shim.process_files import StateError

pytestmark = pytest.mark.also_as_root

SANDBOX = SandboxRecord(
    "s1", cri.PodSandboxConfig(hostname="web", log_directory="/old/pods/web"), 10, ("10.0.0.2",),
    ready=False, handler="h", level="container", socket_address="10.0.0.3", former_address="a",
)  # fmt: skip
IMAGE = ContainerImage(
    "i", ("1", "0"), {"A": "b"}, "/w", "INT", User(1, 2, (3,), "/h"), ("/v",), "d"
)
CONTAINER = ContainerRecord(
    "c1", "s1", cri.ContainerConfig(log_path="main/0.log"), 20, ("app", "\udcff"),
    "/old/pods/web/main/0.log", started=True, image=IMAGE, seccomp="00",
    image_volumes={"/a": ["0"]}, program_paths={"/b": ["c"]}, venv="/venv", as_node_user=True,
)  # fmt: skip


@pytest.fixture
def files(tmp_path):
    files = RecordFiles(tmp_path)
    files.load()
    files.make_sandbox(SANDBOX)
    files.save_container(CONTAINER)
    return files


def edit(path, change):
    path.write_text(json.dumps(change(json.loads(path.read_text()))))


def test_every_field_comes_back(files):
    assert files.load() == ([SANDBOX], [CONTAINER])
    assert files.unknown_folders() == []


def test_the_records_of_the_first_release_are_read(files):
    def keep(*names):
        return lambda values: {name: values[name] for name in ("version", "id", "config", *names)}

    edit(files.folder("s1") / "sandbox.json", keep("created_at", "addresses", "ready"))
    edit(files.record_path("s1", "c1"), keep("created_at", "argv", "log_path", "started"))
    (sandbox,), (container,) = files.load()
    assert sandbox == replace(
        SANDBOX, handler="", level="sandboxed", socket_address="10.0.0.2", former_address=""
    )
    assert container == ContainerRecord(
        "c1", "s1", CONTAINER.config, 20, CONTAINER.argv, CONTAINER.log_path, started=True
    )


@pytest.mark.parametrize("name", ["sandbox.json", "container-c1.json"])
@pytest.mark.parametrize("damage", [{"id": "other"}, {"config": "!"}, {"created_at": None}])
def test_a_damaged_record_is_named(files, name, damage):
    edit(files.folder("s1") / name, lambda values: values | damage)
    with pytest.raises(StateError, match=f"s1/{name} is damaged"):
        files.load()


def test_logs_follow_a_cluster_that_has_moved(files, tmp_path):
    files.save_container(replace(CONTAINER, id="c2", log_path=""))
    (sandbox,), containers = RecordFiles(tmp_path, Path("/new/pods")).load()
    assert sandbox.config.log_directory == "/new/pods/web"
    assert [each.log_path for each in containers] == ["/new/pods/web/main/0.log", ""]


def test_a_sandbox_whose_removal_was_interrupted_is_left_to_be_cleaned_up(files):
    assert files.delete_container(CONTAINER) == files.folder("s1") / "changes-c1"
    assert files.load() == ([SANDBOX], [])
    for _ in range(2):
        folder = files.delete_sandbox("s1")
    assert (files.load(), files.unknown_folders()) == (([], []), [folder])


def test_with_host_network_a_pod_has_the_nodes_hosts_and_without_dns_its_resolver(files):
    options = {"security_context": {"namespace_options": {"network": cri.NODE}}}
    files.make_sandbox(replace(SANDBOX, id="s2", config=cri.PodSandboxConfig(linux=options)))
    for name in ("hosts", "resolv.conf"):
        original, copy = Path("/etc", name), files.folder("s2") / name
        assert copy.read_text() == (original.read_text() if original.exists() else "")
        assert copy.stat().st_mode & 0o777 == 0o644, "a container of any user must read it"
    assert (files.folder("s1") / "hostname").read_text() == "web\n"


def test_another_users_container_can_reach_only_its_own_files_which_go_with_the_pod(files):
    files.make_sandbox(replace(SANDBOX, id="s2", level="process"))
    folder, container = files.folder("s2"), replace(CONTAINER, sandbox_id="s2")
    for _ in range(2):
        open_folders.provide(folder, "changes-c1")
    work, changes = (folder / open_folders.LINK).resolve(), files.changes(container)
    try:
        if work.is_relative_to(folder):  # Without root, all containers have the node's user.
            assert (work.name, changes.parent) == ("work", folder)
        else:
            modes = [path.stat().st_mode & 0o7777 for path in (work.parent, work, changes)]
            assert (changes.parent, modes) == (work.parent, [0o711, 0o1777, 0o700])
    finally:
        files.strip("s2", threading.Event())
    assert not work.exists()
    assert [path.name for path in folder.iterdir()] == ["sandbox.json"]
