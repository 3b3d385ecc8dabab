import json
from pathlib import Path

import pytest

from podling.kube.objects import database_roles, meta, own_volumes, volume_lease, volume_state
from podling.kube.objects.database_roles import Roles, Stage, Standby, StandbyMark
from podling.kube.objects.volume_state import Directory, Mark
from tests.kube.objects.placed import VERSION, placed, record

FORMAT_1 = json.loads((Path(__file__).parents[2] / "releases/formats/roles-1.json").read_text())
NAMES = database_roles.ANNOTATION, volume_lease.ANNOTATION


def stored(identity="id"):
    volume = placed(record(identity=identity))
    volume["metadata"]["annotations"] |= {name: json.dumps(FORMAT_1[name]) for name in NAMES}
    return volume


def test_records_of_format_1_are_read_and_written_back_unchanged():
    roles, lease = database_roles.of(stored()), volume_lease.of(stored())
    assert (roles.current.name, lease.grantor) == ("podling_standby_4", "node-b")
    written = volume_lease.recorded(database_roles.recorded(placed(record()), roles), lease)
    assert all(json.loads(meta.annotations(written)[name]) == FORMAT_1[name] for name in NAMES)
    assert StandbyMark.read(Mark(FORMAT_1["mark"])) == (7, "id", 4)
    assert StandbyMark(7, "id", 4).mark.identity == FORMAT_1["mark"]


def test_after_a_restore_no_standby_is_current():
    assert database_roles.of(stored("restored")) is None
    assert database_roles.nodes(stored("restored")) == []
    assert database_roles.nodes(stored()) == ["node-a", "node-b", "node-c"]


def test_a_standbys_pod_mounts_only_its_own_directory_and_no_other_pod_does():
    labels = {database_roles.STANDBY_POD: "4"}
    pod = {"metadata": {"labels": labels}, "spec": {"nodeName": "node-b"}}
    mounted = database_roles.as_mounted(stored(), pod)
    assert own_volumes.folder(mounted["spec"]["csi"]) == "local.podling.io/node-b/v"
    marks = StandbyMark(7, "id", 4).mark, StandbyMark(7, "id", 3).mark, Mark("id", VERSION)

    def admitted(volume):
        found = volume_state.of(volume)
        return [not volume_state.why_not_mountable(found, Directory(each)) for each in marks]

    assert admitted(mounted) == [True, False, False]
    assert admitted(database_roles.as_mounted(stored(), {"spec": {}})) == [False, False, True]


@pytest.mark.parametrize(
    ("stage", "copy", "expected"),
    [
        (Stage.CURRENT, {"holder": "node-c", "moment": 20}, True),
        (Stage.FOLLOWING, {"holder": "node-c", "moment": 20}, False),
        (Stage.FOLLOWING, {"holder": "node-c", "moment": 5}, True),
        (Stage.FOLLOWING, {"moment": 20}, True),
    ],
)
def test_a_recovery_starts_from_the_newer_of_standby_and_copy(stage, copy, expected):
    roles = Roles(format=1, identity="id", standby=Standby("node-b", 1, stage, 10))
    assert database_roles.recovers_from_standby(roles, record(**copy)) is expected
