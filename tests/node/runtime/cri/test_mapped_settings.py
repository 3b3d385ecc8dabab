"""What a mapped image adds to the configuration of its containers."""

import json
import subprocess
from pathlib import Path

import pytest

from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import project_files
from podling.node.runtime.cri import container_process, mapped_containers
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from tests import abilities

pytestmark = pytest.mark.also_as_root


@pytest.fixture
def create(tmp_path):
    def create(image, level="sandboxed", argv=("app",), security=None, **values):
        config = cri.ContainerConfig(
            image={"image": "shop"}, linux={"security_context": security}, **values
        )
        record = ContainerRecord("c1", "s1", config, 0, argv, "")
        sandbox = SandboxRecord("s1", cri.PodSandboxConfig(), 0, (), level=level)
        mapped_containers.apply(
            ImageTable({"shop": image}), record, sandbox, tmp_path / "own/image"
        )
        return record

    return create


@pytest.fixture
def project(tmp_path):
    (tmp_path / "project/.venv/bin").mkdir(parents=True)
    return str(tmp_path / "project")


def mounts(record):
    return {each.container_path: each for each in record.config.mounts}


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"user": "ann"}, "must be UID or UID:GID"),
        ({"user": "1:2147483648"}, "must be UID or UID:GID"),
        ({"writable": "yes", "project": "/a"}, "must be True or False"),
        ({"writable": True}, "only a mapping with a project"),
        *(({"paths": {path: ["a"]}}, "must be a file path") for path in ("/a/", "/a/.", "..")),
        *(({"paths": {"/a": words}}, "map to a program") for words in ([], ["", "a"])),
        ({"project": "a"}, "must be an absolute path"),
        ({"venv": "a"}, "must be an absolute path"),
        ({"venv": "/a:b"}, "contains a colon"),
        ({"env": {"A=B": ""}}, "not a valid name"),
    ],
)
def test_a_mapping_that_could_not_work_is_refused(values, problem):
    with pytest.raises(ValueError, match=problem):
        MappedImage(["app"], **values)


@pytest.mark.parametrize(
    ("user", "security", "expected"),
    [
        ("", {}, None),
        ("2147483647", {}, (2147483647, 0)),
        ("7:8", {}, (7, 8)),
        ("7:8", {"run_as_user": {"value": 0}}, (0, 0)),
        ("7:8", {"run_as_group": {"value": 9}}, (7, 9)),
    ],
)
def test_a_containers_own_ids_come_before_the_images(create, user, security, expected):
    found = container_process.identity(create(MappedImage(["app"], user), security=security))
    assert (found and (found.uid, found.gid)) == expected


def test_a_containers_own_variables_come_before_the_images(create):
    image = MappedImage(["app"], env={"A": "image", "B": "image"})
    config = create(image, envs=[{"key": "A", "value": b"own"}]).config
    assert container_process.variables(config) == {"A": "own", "B": "image"}


def test_without_mounts_only_a_writable_volume_is_reached_by_its_variable(create):
    volumes = [
        {"container_path": path, "host_path": f"/disk{path}", "readonly": path == "/ro"}
        for path in ("/rw", "/ro", "/unnamed")
    ]
    image = MappedImage(["app"], env={"A": "/rw", "B": "/ro"})
    record = create(image, "process", mounts=volumes)
    assert container_process.variables(record.config) == {"A": "/disk/rw", "B": "/ro"}
    assert list(mounts(record)) == ["/ro", "/unnamed"]


def test_each_path_becomes_a_file_unless_a_volume_hides_it(create, tmp_path):
    (tmp_path / "built").write_bytes(b"\x7fELF...")
    (tmp_path / "script").write_text("#!/bin/sh")
    (tmp_path / "link").symlink_to("built")
    paths = {f"/{name}": [str(tmp_path / name)] for name in ("built", "script", "link")}
    paths |= {"/data/a": ["a"], "/say": ["echo", "a  b"], "/same": ["/same"], "bare": ["b"]}
    volume = {"container_path": "/data", "host_path": "/disk"}
    record = create(
        MappedImage(["app"], paths=paths), argv=("/say", "c"), mounts=[volume], command=[b"/say"]
    )
    found = mounts(record)
    assert [path for path in found if found[path].readonly] == [
        "/built",
        "/script",
        "/link",
        "/say",
    ]
    assert found["/built"].host_path == str(tmp_path / "built")
    assert list(record.program_paths) == ["/script", "/link", "/say", "bare"]
    assert record.argv == ("echo", "a  b", "c")
    script = Path(found["/say"].host_path)
    assert script.stat().st_mode & 0o777 == 0o755
    assert subprocess.check_output(["sh", script, "c  d"]) == b"a  b c  d\n"


@pytest.mark.parametrize(
    ("own", "is_kept"), [("", False), ("/no/app", False), ("/etc", True), ("/data/new", True)]
)
def test_the_project_is_the_working_directory_unless_the_containers_exists(
    create, project, own, is_kept
):
    volume = {"container_path": "/data", "host_path": "/disk"}
    record = create(MappedImage(project=project), working_dir=own, mounts=[volume])
    assert record.config.working_dir == (own if is_kept else project)


@pytest.mark.parametrize("is_writable", [False, True])
@pytest.mark.parametrize("read_only_root", [False, True])
def test_a_project_is_never_written_to_and_gets_a_layer_on_request(
    create, project, is_writable, read_only_root
):
    image = MappedImage(project=project, venv=f"{project}/.venv", writable=is_writable)
    record = create(image, security={"readonly_rootfs": read_only_root})
    has_layer = is_writable and not read_only_root
    notes = record.config.annotations
    assert json.loads(notes.get(container_notes.COPY_ON_WRITE, "[]")) == [project] * has_layer
    assert notes.get(container_notes.PROJECT) == (None if read_only_root else project)
    assert list(mounts(record)) == [project] + [record.venv] * has_layer
    for path, mount in mounts(record).items():
        assert (mount.host_path, mount.readonly, mount.recursive_read_only) == (path, True, True)


def test_of_a_home_only_the_ordinary_directories_are_live(create, project, monkeypatch):
    monkeypatch.setenv("HOME", project)
    for name in ("src", "keys", "covered"):
        Path(project, name).mkdir()
    Path(project, "file").touch()
    Path(project, "link").symlink_to("src")
    Path(project, ".ssh").symlink_to("keys")
    volume = {"container_path": f"{project}/covered", "host_path": "/disk"}
    found = create(MappedImage(project=project), mounts=[volume]).config.mounts
    assert [each.host_path for each in found] == ["/disk", f"{project}/src"]


@pytest.mark.parametrize(("key", "what"), [("project", "project"), ("venv", "virtual environment")])
def test_a_directory_that_has_become_a_link_counts_as_gone(create, project, tmp_path, key, what):
    (tmp_path / "link").symlink_to(project)
    for path in (tmp_path / "link", tmp_path / "gone"):
        with pytest.raises(CriError, match=f'the {what} of image "shop", {path}, was moved'):
            create(MappedImage(**{"project": project, key: str(path)}))


def test_the_python_of_a_virtual_environment_is_found_by_all_of_its_paths(project, tmp_path):
    for name in ("3.12.1/bin/python3", "3.12.1/lib/python3.12/os.py"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    (tmp_path / "3.12").symlink_to("3.12.1")
    Path(project, ".venv/bin/python").symlink_to(tmp_path / "3.12/bin/python3")
    Path(project, ".venv/bin/python3").symlink_to("python")
    Path(project, ".venv/bin/python2").symlink_to(tmp_path / "gone/bin/python")
    assert project_files.base_python(f"{project}/.venv") == [tmp_path / "3.12", tmp_path / "3.12.1"]


@pytest.mark.parametrize(
    ("mode", "admitted"), [(0o700, "owner"), (0o710, "owner group"), (0o701, "owner other")]
)
def test_a_directory_keeps_out_those_who_may_not_enter_it(project, mode, admitted):
    folder = Path(project)
    folder.chmod(mode)
    uid, gid = folder.stat().st_uid, folder.stat().st_gid
    users = {"owner": (uid, gid + 1), "group": (uid + 1, gid), "other": (uid + 1, gid + 1)}
    for name, ids in (users | {"root": (0, gid + 1)}).items():
        closed = project_files.first_closed(folder, *ids, start=folder)
        assert closed == (None if name in f"{admitted} root" else folder), name


@abilities.needs(abilities.OTHER_USERS)
def test_a_closed_directory_above_the_project_is_replaced_by_an_empty_one(
    create, project, tmp_path
):
    tmp_path.chmod(0o700)
    parent, own = create(MappedImage(user="7", project=project)).config.mounts
    assert tmp_path.is_relative_to(parent.container_path)
    empty = Path(parent.host_path)
    assert (list(empty.iterdir()), empty.stat().st_mode & 0o777) == ([], 0o755)
    assert own.container_path == project
