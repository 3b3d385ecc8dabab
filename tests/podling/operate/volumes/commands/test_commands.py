"""`podling volume list`, `move` and `recover`."""

import json
import os
import re

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.objects.database_roles import Cause, Standby, Takeover
from podling.kube.objects.volume_state import Request, State
from podling.operate.volumes import last_backups
from podling.operate.volumes.commands import listing
from podling.operate.volumes.commands.records import Records
from tests.podling.cluster.served import in_turn
from tests.podling.diagnosis.placed_volumes import behind, changed, database, volume

LIST = f"GET {kinds.PERSISTENT_VOLUME.path()}"


def test_volume_list_shows_the_machine_the_copy_and_the_last_backup_of_each_volume(stage):
    stage.add(
        volume(size=2_000_000, moment=system_wall_clock() - 7200),
        volume("off", holder="", is_copied=False),
        volume("on-its-way", state=State.COMPLETE, target="node-a"),
        volume("shared", ""),
    )
    last_backups.note(stage.served.layout, ["local.podling.io/node-c/pv-data"], 0)
    said = stage.run("volume list")
    data, off, moving, shared = (re.split(r"  +", line) for line in said.splitlines()[1:5])
    assert data.pop(4).startswith("2h")
    assert data == ["shop/data", "b", "2.0 MB", "a", "1970-01-01T00:00:00Z"]
    assert off == ["shop/off", "b", "?", "off", "-", "-"]
    assert moving[1::3] == ["b (moving to node-a)", "complete"] and shared[1] == "shared"
    stage.served.layout.last_backups.unlink()  # Another machine has no such file.
    first, *_ = json.loads(stage.run("volume list -o json"))["volumes"]
    assert first["copy_age_seconds"] >= 7200 and first["volume"] == "pv-data"
    assert first["last_backup"] == "1970-01-01T00:00:00Z"


def test_a_cluster_of_one_machine_lists_its_volumes_but_refuses_to_move_them(stage):
    stage.served.change(machine=None)
    stage.add(volume(node="node-1", recorded=False))
    (folder := stage.served.layout.volumes / "local.podling.io/node-1/pv-data").mkdir(parents=True)
    (folder / "file").write_bytes(os.urandom(100_000))
    assert re.search(r"shop/data +node-1 +1\d\d kB +- +- +-\n.*no copies", stage.run("volume list"))
    for command in "move shop/data node-2", "recover shop/data", "recover --all":
        assert "only between machines" in stage.run(f"volume {command}", 1)


def test_the_size_of_a_volume_ignores_symlink_targets_and_counts_hard_links_once(tmp_path):
    (tmp_path / "v/below").mkdir(parents=True)
    (tmp_path / "v/below/file").write_bytes(os.urandom(100_000))
    (tmp_path / "v/again").hardlink_to(tmp_path / "v/below/file")
    (tmp_path / "v/loop").symlink_to(tmp_path / "v")
    ((name, size),) = listing.measure(tmp_path, ["v", "missing"]).items()
    assert name == "v" and 100_000 <= size < 200_000


@pytest.mark.parametrize("place", ["c", "node-c"])
def test_volume_move_makes_one_request_and_lists_all_volumes_that_have_moved(stage, place):
    stage.add(volume(together=("pv-logs",)), volume("logs"), volume("other"))
    said = stage.run(f"volume move shop/data {place}")
    assert said == "moved shop/data to node-c\nmoved shop/logs to node-c\n"
    assert "already" in stage.run(f"volume move shop/data {place}")
    assert stage.requests == [("pv-data", Request.MOVE, "node-c")]


def test_a_failed_volume_move_reports_its_cause(stage):
    stage.add(volume())
    stage.failure = "the pod db has no controller"
    assert f"stays on node-b: {stage.failure}" in stage.run("volume move shop/data a", 1)


def test_a_move_request_is_written_to_the_volume_again_after_an_update_conflict(stage):
    stage.add(volume())
    path = f"PUT {kinds.PERSISTENT_VOLUME.path(name='pv-data')}"
    stage.served.front.answers[path] = in_turn((409, {"reason": "Conflict"}), None)
    records = Records(stage.served.layout, print)
    records.ask(records.find("shop/data"), Request.MOVE, "node-a")
    assert records.find("pv-data").request is Request.MOVE


def test_a_move_request_is_repeated_if_restoring_the_volume_has_reset_its_annotation(stage):
    def renew(_):
        stage.served.front.answers[path] = carry_out
        stage.replace(volume(identity="restored"))
        return 200, {}

    stage.add(volume())
    path = f"PUT {kinds.PERSISTENT_VOLUME.path(name='pv-data')}"
    carry_out, stage.served.front.answers[path] = stage.served.front.answers[path], renew
    assert stage.run("volume move shop/data a") == "moved shop/data to node-a\n"


def test_waiting_for_a_move_survives_an_outage_of_the_api(stage):
    moving = changed(volume(), request=Request.MOVE, state=State.CLOSED)
    lists = [(200, {"items": [each]}) for each in (moving, volume(node="node-a"))]
    stage.served.front.answers[LIST] = in_turn(lists[0], (503, b"no quorum"), *lists)
    (moved,) = Records(stage.served.layout, print).outcome(Volume.of(moving))
    assert moved.owner == "node-a"


@pytest.mark.parametrize(
    ("stored", "arguments", "words"),
    [
        (volume(), "data a", "such as shop/data"),
        (volume(), "shop/dat a", "did you mean shop/data?"),
        (volume(), "shop/data d", "the nodes are: node-a, node-b, node-c"),
        (volume(node=""), "shop/data a", "is a shared volume"),
        (volume(node="node-d"), "shop/data a", "podling volume recover shop/data"),
        (volume(state=State.UNFIT), "shop/data a", "podling volume recover shop/data"),
        (volume(request=Request.FINAL_SYNC), "shop/data a", "podling machine remove b"),
        (volume(target="node-c"), "shop/data a", "is moving already"),
    ],
)
def test_a_move_that_cannot_work_is_not_requested(stage, stored, arguments, words):
    stage.add(stored)
    assert words in stage.run(f"volume move {arguments}", 1) and not stage.requests


@pytest.mark.parametrize(
    ("settings", "words"),
    [({"strict": True}, "a strict cluster"), ({"replicas": ()}, "only a node; run that on")],
)
def test_volume_move_explains_its_refusal_in_a_strict_cluster_or_on_a_worker_machine(
    stage, settings, words
):
    stage.add(volume(recorded=False))
    stage.served.change(**settings)
    assert words in stage.run("volume move shop/data a", 1)


def test_recovering_an_unbound_or_foreign_claim_gives_a_specific_error(stage):
    for name, spec in ("waiting", {}), ("foreign", {"volumeName": "csi"}):
        claim = {"metadata": {"name": name, "namespace": "default"}, "spec": spec}
        stage.served.api.add(kinds.PERSISTENT_VOLUME_CLAIM, claim)
    assert "has no volume yet" in stage.run("volume recover default/waiting", 1)
    assert "one of Podling's own" in stage.run("volume recover default/foreign", 1)


def test_a_recovery_says_what_it_would_lose_and_asks_for_confirmation(stage):
    stage.keep_machines("ac")
    stage.add(
        volume(moment=system_wall_clock() - 3600, together=("pv-logs", "pv-cache")),
        volume("logs", state=State.COMPLETE),
        volume("cache", holder=""),
        volume("well", "node-c"),
    )
    said = stage.run("volume recover shop/data", 1)
    assert "shop/data loses up to 1h" in said and "shop/logs loses nothing" in said
    assert "shop/cache has no copy" in said
    assert "Is b turned off?" in said and "--yes" in said and not stage.requests
    said = stage.run("volume recover --all --yes")
    assert said.endswith("recovered shop/data on node-a\nrecovered shop/logs on node-a\n")
    assert stage.requests == [("pv-data", Request.RECOVER, "")]
    assert "It has no copy" in stage.run("volume recover shop/cache --yes", 1)


def test_a_volume_on_a_machine_that_is_still_a_member_is_recovered_only_if_damaged(stage):
    stage.add(volume())
    for claim in "shop/data", "--all":
        assert "first run: podling machine remove b" in stage.run(f"volume recover {claim}", 1)
    stage.start_b()
    assert "podling volume move shop/data" in stage.run("volume recover shop/data --yes", 1)
    assert "no volume needs" in stage.run("volume recover --all") and not stage.requests
    stage.replace(volume(state=State.UNFIT))
    assert "recovered shop/data on node-a" in stage.run("volume recover shop/data --yes")
    assert "either" in stage.run("volume recover", 2)


def test_volume_list_shows_the_roles_the_lag_and_the_takeovers_of_a_database(stage):
    failover = Takeover(0, Cause.FAILOVER, "node-a", "node-b")
    stage.add(database(lag=2_000_000, successor=Standby("node-a", 2), takeovers=(failover,)))
    lines = [line.split() for line in stage.run("volume list").splitlines()]
    assert lines[1][3] == "standby"
    assert lines[4:6] == [
        ["shop/data", "b", "c", "current", "2.0", "MB"],
        ["shop/data", "b", "a", "building", "-"],
    ]
    assert lines[8] == ["shop/data", "1970-01-01T00:00:00Z", "failover", "a", "b"]
    [row] = json.loads(stage.run("volume list -o json"))["volumes"]
    assert row["standbys"][0] == {"machine": "c", "stage": "current", "lag_bytes": 2_000_000}


@pytest.mark.parametrize(
    ("stored", "words"),
    [
        (
            database(weaknesses=("unlogged tables",)),
            "is current. It may lose more, because of: unl",
        ),
        (database(standby=behind(0)), "may lose any number of commits"),
        (database(volume(moment=60), standby=behind(120)), "since 1970-01-01T00:02:00Z, when its"),
        (database(volume(moment=180), standby=behind(120)), "00:03:00Z, the moment of its copy"),
    ],
)
def test_a_database_is_recovered_from_its_standby_unless_its_copy_is_newer(stage, stored, words):
    stage.keep_machines("ac")
    stage.add(stored)
    assert words in stage.run("volume recover shop/data --yes")
    assert stage.requests == [("pv-data", Request.RECOVER, "")]
