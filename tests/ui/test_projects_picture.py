"""What the view Projects is told of releases and of the copies of volumes."""

from dataclasses import replace

import pytest

from podling.deploy.overview import Overview
from podling.deploy.releases.release import FAILED, SUCCEEDED, Entry, Summary
from podling.deploy.status.report import Service, Standing
from podling.diagnosis import volume_picture
from podling.diagnosis.local_volumes import Volume
from podling.diagnosis.volume_safety import Situation
from podling.kube.objects.volume_state import State, VolumeRecord
from podling.tools.ui.views.projects import releases

RECORD = VolumeRecord(
    format=1, cluster=1, identity="i", state=State.OPEN, holder="node-b", moment=988.0
)
COPIED = Volume("pv", "shop/data", "folder", "node-a", RECORD)
WELL = Situation([COPIED], {"node-a", "node-b"}, 1000.0)


def test_all_releases_are_shown_newest_first_with_the_error_of_each_failure():
    good, bad = Entry(1, Summary("deploy"), SUCCEEDED), Entry(2, Summary("deploy"), FAILED, "why")
    back = Entry(3, Summary("rollback"), SUCCEEDED)
    shown = releases.project(Overview("shop", Standing(back, [good, bad, back], [], [])))
    assert shown["release"] == 3
    assert [(it["number"], it["reason"]) for it in shown["history"]] == [
        (3, ""),
        (2, "why"),
        (1, ""),
    ]


@pytest.mark.parametrize(
    ("ready", "replicas", "differences", "tone", "state"),
    [
        (2, 2, [], "good", "1 of 1 services ready"),
        (2, 2, ["web was changed"], "warning", "1 of 1 services ready, but not as released"),
        (1, 2, [], "warning", "0 of 1 services ready"),
        (0, 2, [], "bad", "0 of 1 services ready"),
        (0, 0, [], "idle", "scaled to zero"),
    ],
)
def test_only_a_project_that_serves_its_release_is_green(ready, replicas, differences, tone, state):
    entry, web = (
        Entry(1, Summary("deploy")),
        Service("web", "Deployment", "good", "", ready, replicas),
    )
    shown = releases.project(Overview("shop", Standing(entry, [entry], [web], differences)))
    assert (shown["tone"], shown["state"]) == (tone, state)


@pytest.mark.parametrize(
    ("changes", "tone", "copy", "note"),
    [
        ({}, "good", "on b, 12s old", ""),
        ({"now": 1588.0}, "bad", "on b, 10m old", "that is 10m old"),
        ({"silent": {"node-b"}}, "warning", "on b, 12s old", "on b, which is down"),
        ({"silent": {"node-a"}}, "bad", "on b, 12s old", "cannot be mounted"),
        ({"members": {"node-a"}}, "warning", "none", "has no copy"),
    ],
)
def test_a_copy_is_green_only_if_the_status_has_no_concern(changes, tone, copy, note):
    picture = volume_picture.judged(replace(WELL, **changes))
    [row] = picture["volumes"]
    assert (picture["tone"], row["tone"], row["place"], row["copy"]) == (tone, tone, "a", copy)
    assert note in "".join(row["notes"])
    assert picture["verdict"].startswith("the data survives") == (tone == "good")


def test_volumes_with_trouble_come_first_and_files_that_were_set_aside_are_noted():
    bare = Volume("new", "shop/new", "folder", "node-a", None)
    situation = replace(WELL, volumes=[COPIED, bare], aside={"node-a": ["/aside/pv-1"]})
    picture = volume_picture.judged(situation)
    assert [(e["name"], e["tone"]) for e in picture["volumes"]] == [
        ("new", "warning"),
        ("pv", "good"),
    ]
    assert "/aside/pv-1" in picture["notes"][0]
