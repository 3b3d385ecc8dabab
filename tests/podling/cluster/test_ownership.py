"""What proves that a directory is a cluster's, and what may be left of one."""

import base64
import itertools

import pytest

from podling.cluster import ownership

SETTINGS = "cluster_id: a\napi_address: b\ndns_address: c\ntimings: local\n"


def certificate(name):
    return f"-----BEGIN CERTIFICATE-----\n{base64.b64encode(name).decode()}\n-----END-----\n"


SIGNS = {
    "cluster.yaml": SETTINGS,
    "pki/ca.crt": certificate(b"CN=podling-ca"),
    "data/replica-1/member.json": "{}",
    "logs/forkserver.log": "",
}


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def make_folders(root, names=ownership.FOLDERS, mode=0o700):
    for name in names:
        (root / name).mkdir()
        (root / name).chmod(mode)


@pytest.mark.parametrize("lock", ["launcher.busy", "images.busy", "forkserver.lock"])
def test_any_of_the_locks_proves_a_cluster(tmp_path, lock):
    write(tmp_path, {f"run/{lock}": ""})
    assert ownership.is_cluster(tmp_path)


@pytest.mark.parametrize(("first", "second"), list(itertools.permutations(SIGNS, 2)))
def test_one_file_that_may_be_a_copy_proves_nothing_but_two_do(tmp_path, first, second):
    write(tmp_path, {first: SIGNS[first]})
    assert not ownership.is_cluster(tmp_path)
    write(tmp_path, {second: SIGNS[second]})
    assert ownership.is_cluster(tmp_path)


@pytest.mark.parametrize(
    "files",
    [
        {"pki/ca.crt": certificate(b"CN=my-ca")},
        {"pki/ca.crt": "podling-ca"},
        *({"cluster.yaml": SETTINGS.replace(line, "")} for line in SETTINGS.splitlines()),
    ],
)
def test_another_authority_or_other_settings_are_no_sign(tmp_path, files):
    write(tmp_path, {"logs/forkserver.log": ""} | files)
    assert not ownership.is_cluster(tmp_path)


def test_an_interrupted_restore_is_known_by_its_mark_and_all_folders(tmp_path):
    *some, last = ownership.FOLDERS
    write(tmp_path, {"restoring": ""})
    make_folders(tmp_path, some)
    assert not ownership.is_cluster(tmp_path)
    make_folders(tmp_path, [last])
    assert ownership.is_cluster(tmp_path)


@pytest.mark.parametrize(
    ("name", "text", "is_leftover"),
    [
        ("cluster.yaml", SETTINGS, True),
        ("kubeconfig", "", True),
        ("images/.fetching", "", True),
        ("data/volumes/.stand-ins-1/a", "", True),
        ("data/node-1/kubelet/pods/a", "", True),
        ("data/node-1/kubelet/plugins/a", "", True),
        ("data/node-1/notes", "", False),
        ("data/node-1", "", False),
        ("data/volumes", "", False),
        ("data/mine/kubelet/pods/a", "", False),
        ("logs/node-1/kubelet/pods/a", "", False),
    ],
)
def test_only_some_parts_of_a_cluster_are_known_without_the_rest(tmp_path, name, text, is_leftover):
    write(tmp_path, {name: text})
    assert (ownership.foreign_file(tmp_path) is None) == is_leftover


def test_the_folder_of_volumes_is_a_leftover_if_it_is_empty_or_has_one_of_podlings(tmp_path):
    (tmp_path / "data/volumes").mkdir(parents=True)
    assert ownership.foreign_file(tmp_path) is None
    write(tmp_path, {"data/volumes/other/row": ""})
    assert ownership.foreign_file(tmp_path) == tmp_path / "data/volumes"
    write(tmp_path, {ownership.KEPT_VOLUMES: ""})
    assert ownership.foreign_file(tmp_path) is None


@pytest.mark.parametrize(
    ("count", "mode", "expected"),
    [(4, 0o700, True), (4, 0o750, False), (4, 0o701, False), (3, 0o700, False), (0, 0o700, False)],
)
def test_empty_folders_are_leftovers_only_if_all_are_there_and_private(
    tmp_path, count, mode, expected
):
    make_folders(tmp_path, ownership.FOLDERS[:count], mode)
    assert ownership.has_only_leftovers(tmp_path) == expected


@pytest.mark.parametrize("is_supplied", [True, False])
def test_the_mark_says_whether_the_list_of_images_was_there_first(tmp_path, is_supplied):
    root = tmp_path / "new/cluster"
    write(root, {"images.yaml": ""} if is_supplied else {})
    ownership.mark(root)
    write(root, {"images.yaml": ""})
    ownership.mark(root)
    assert ownership.is_cluster(root)
    assert (root / ownership.SUPPLIED_IMAGES).exists() == is_supplied
