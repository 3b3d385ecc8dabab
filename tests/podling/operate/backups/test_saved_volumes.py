"""A volume of another machine counts as saved only if all of it has arrived."""

import json

import pytest

from podling.cluster.network.addresses import AGENT_PORT
from podling.operate.backups import filling, saved_volumes
from podling.operate.backups.saved_volumes import Volume
from podling.operate.volumes.backup_stream import Failed, Group, Working
from tests.podling.cluster.served import closed_port, machines
from tests.podling.operate.backups.made_backups import as_bytes, backup, whole, whole_in_format_3

A, B, C = (f"local.podling.io/{each}" for each in ("node-b/a", "node-b/b", "node-c/c"))
VOLUMES = [Volume(A, "a", pause=5), Volume(B, "b"), Volume(C, "c")]


def collect(served, answer, volumes=VOLUMES):
    """Return the records and failures if machine `b` gives this answer, and `c` is well."""
    served.join()
    for machine, given in zip(machines()[1:], [answer, (200, as_bytes(whole(C)))], strict=True):
        served.agent(machine).answers["POST /v1/captures"] = given
    failed = {}
    return [*saved_volumes.collect(served.layout, served.cluster, volumes, failed)], failed


def test_each_machine_is_asked_for_its_own_volumes_with_their_longest_pauses(served):
    answer = 200, as_bytes([Working(), *whole(A), *whole(B), Failed(A, "too late to matter")])
    assert collect(served, answer) == ([*whole(A), *whole(B), *whole(C)], {})
    asked = [json.loads(each.body) for name in "bc" for each in served.servers[name].requests]
    assert asked == [{A: 5, B: 1}, {C: 1}]


@pytest.mark.parametrize("stream", [whole(A, B), [*whole_in_format_3(A), *whole_in_format_3(B)]])
def test_a_machine_may_answer_with_a_group_or_in_the_format_of_an_older_release(served, stream):
    assert collect(served, (200, as_bytes(stream))) == ([*stream, *whole(C)], {})


@pytest.mark.parametrize(
    ("rest", "why"),
    [
        (as_bytes(whole(B)[:-1]), "its capture was interrupted"),
        (as_bytes(whole(B))[:-1], "machine b: a record is cut off"),
        (as_bytes([*whole(B)[:-1], Failed(B, "it keeps changing")]), "it keeps changing"),
        (as_bytes(whole(C)), "machine b: it sent a volume that it was not asked for"),
        (as_bytes(whole(B, C)), "machine b: it sent a volume that it was not asked for"),
        (as_bytes(whole(B)[1:]), "machine b: it sent a volume that it was not asked for"),
    ],
    ids=["no end", "cut off", "failed", "foreign", "partly foreign", "no group"],
)
def test_a_volume_that_does_not_arrive_whole_has_failed_alone(served, rest, why):
    found, failed = collect(served, (200, as_bytes(whole(A)) + rest))
    assert failed == {"b": why}
    assert found[:6] == whole(A) and found.count(whole(C)[0]) == 1


@pytest.mark.parametrize(
    ("status", "why"), [(500, "refuses with status 500"), (403, "refuses with status 403")]
)
def test_a_refusal_fails_all_volumes_of_that_machine(served, status, why):
    found, failed = collect(served, (status, as_bytes(whole(A))))
    assert found == whole(C) and failed.keys() == {"a", "b"} and why in failed["a"]


def test_the_volume_of_a_node_without_a_machine_has_failed(served):
    found = collect(served, None, [Volume("local.podling.io/node-gone/d", "d"), VOLUMES[2]])
    assert found == (whole(C), {"d": "no machine of the cluster has the node node-gone"})


def test_a_machine_that_is_down_fails_only_its_own_volumes(served):
    served.join()
    _, down, up = machines()
    served.agent(up).answers["POST /v1/captures"] = 200, as_bytes(whole(C))
    failed = {}
    with closed_port(down.address, AGENT_PORT):
        found = [*saved_volumes.collect(served.layout, served.cluster, VOLUMES, failed)]
    assert found == whole(C) and failed.keys() == {"a", "b"} and "machine b: " in failed["a"]


@pytest.mark.release
def test_a_machine_captures_its_own_volumes_and_the_shared_ones_itself(served):
    folders = ["local.podling.io/node-1/own", "shared.podling.io/common"]
    for each in folders:
        (served.layout.volumes / each).mkdir(parents=True)
    found, failed = collect(served, None, [Volume(each, each) for each in folders])
    groups = [each for each in found if isinstance(each, Group)]
    assert (groups, failed) == ([Group(((each, 0),)) for each in folders], {})


@pytest.mark.parametrize(
    ("base", "asked"),
    [
        ((200, as_bytes(whole(B))), {A}),
        ((200, as_bytes(whole(B)[:-1])), {A, B}),
        ((404, b""), {A, B}),
    ],
    ids=["whole", "cut off", "older release"],
)
def test_a_database_comes_first_and_is_read_as_files_if_its_base_backup_fails(
    served, tmp_path, base, asked
):
    served.join()
    agent = served.agent(machines()[1])
    agent.answers["POST /v1/base-backups"] = base
    agent.answers["POST /v1/captures"] = 200, as_bytes(whole(*sorted(asked)))
    volumes, failed = [Volume(A, "a"), Volume(B, "b", is_database=True)], {}
    stream = [*saved_volumes.collect(served.layout, served.cluster, volumes, failed)]
    assert [json.loads(each.body).keys() for each in served.servers["b"].requests] == [{B}, asked]
    filling.fill_volumes(backup(tmp_path / "backup", stream), {B: tmp_path / "to/b"})
    assert not failed and (tmp_path / "to/b/file").read_text() == B
