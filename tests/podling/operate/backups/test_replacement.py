"""A volume is not replaced while a pod of its namespace may use it, on whichever machine."""

import msgspec
import pytest

from podling.kube import kinds
from podling.operate.backups import backup_files, contents, replacement
from podling.operate.backups.backup_files import BackupError
from tests.manifests import pod
from tests.podling.diagnosis.placed_volumes import volume
from tests.podling.operate.backups.made_backups import backup, whole

FOLDER = "local.podling.io/node-1/pv-data"
MEMBERS = dict.fromkeys([backup_files.SNAPSHOT, backup_files.SETTINGS, *backup_files.KEYS], b"") | {
    backup_files.VERSION: b"3",
    contents.NAME: msgspec.json.encode(contents.Contents({FOLDER: "shop/data"})),
}


def user(name, claim="data", namespace="shop", **status):
    volumes = [{"name": "tmp", "emptyDir": {}}]
    volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": claim}})
    return pod(name, namespace=namespace, volumes=volumes, **status)


def replace_beside(served, tmp_path, *pods):
    claim = {"metadata": {"name": "data", "namespace": "shop"}, "spec": {"volumeName": "pv-data"}}
    served.api.add(kinds.PERSISTENT_VOLUME_CLAIM, claim)
    served.api.add(kinds.PERSISTENT_VOLUME, volume(node="node-1"))
    for each in pods:
        served.api.add(kinds.POD, each)
    (served.layout.volumes / FOLDER / "newer").mkdir(parents=True)
    path = backup(tmp_path / "backup", whole(FOLDER), MEMBERS)
    return replacement.replace(served.layout, served.cluster, "shop/data", path, b"")


@pytest.mark.parametrize("status", [{}, {"phase": "Running"}])
def test_a_volume_stays_while_a_pod_that_has_not_ended_names_its_claim(served, tmp_path, status):
    with pytest.raises(BackupError, match="the pod db uses shop/data"):
        replace_beside(served, tmp_path, user("another", "other"), user("db", **status))
    assert [each.name for each in (served.layout.volumes / FOLDER).iterdir()] == ["newer"]


def test_ended_pods_and_those_of_other_claims_are_no_obstacle(served, tmp_path):
    ended = user("done", phase="Succeeded"), user("broken", phase="Failed")
    others = user("a", "other"), user("b", namespace="blog"), pod("c", namespace="shop")
    former = replace_beside(served, tmp_path, *ended, *others)
    assert (served.layout.volumes / FOLDER / "file").read_text() == FOLDER
    assert (former / "newer").exists()
