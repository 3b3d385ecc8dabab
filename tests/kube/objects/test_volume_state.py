"""The record of where a volume is, and which directories may be mounted for it."""

import json
from pathlib import Path

import pytest

from podling.kube.objects import meta, volume_state
from podling.kube.objects.volume_state import ANNOTATION, Directory, Mark, State, Version
from tests.kube.objects.placed import VERSION, placed, record

FORMAT_1 = Path(__file__).parents[2] / "releases/formats/placement-1.json"


def annotated(text):
    return placed(None) | {"metadata": {"name": "v", "annotations": {ANNOTATION: text}}}


def test_a_volume_annotation_of_format_1_is_read_and_written_back_unchanged():
    found = volume_state.of(annotated(FORMAT_1.read_text()))
    assert (found.state, found.version) == (State.COMPLETE, Version(3, 74))
    written = meta.annotations(placed(found))[ANNOTATION]
    assert json.loads(written) == json.loads(FORMAT_1.read_text())


@pytest.mark.parametrize("text", ["", "{}", "[1]", '{"format":1,"cluster":"x","identity":""}'])
def test_a_malformed_volume_annotation_is_treated_as_missing(text):
    assert volume_state.of(annotated(text)) is None


@pytest.mark.parametrize(
    ("found", "why"),
    [
        (Directory(Mark("id", VERSION)), ""),
        (Directory(Mark("id", VERSION), is_empty=True), ""),
        (Directory(Mark("id", Version(2, 6), closed=2, expects_data=True)), ""),
        (Directory(Mark("", closed=9)), ""),
        (Directory(Mark("id", VERSION), exists=False), "is missing"),
        (Directory(None), "is not the one"),
        (Directory(Mark("other", VERSION)), "is not the one"),
        (Directory(Mark("id", Version(2, 4))), "is older"),
        (Directory(Mark("id", Version(3, 9))), "is older"),
        (Directory(Mark("id", VERSION, expects_data=True), is_empty=True), "was emptied"),
        (Directory(Mark("id", VERSION, closed=3)), "has just been closed"),
    ],
)
def test_a_directory_is_mounted_only_if_it_has_the_volume_s_data_id_and_current_version(found, why):
    refusal = volume_state.why_not_mountable(record(), found)
    assert why in refusal and bool(refusal) == bool(why)


@pytest.mark.parametrize("state", State)
def test_a_volume_is_not_mounted_while_it_is_damaged_moving_or_shut_down(state):
    refusal = volume_state.why_not_mountable(record(state=state), Directory(Mark("id", VERSION)))
    assert (refusal == "") == (state in ("new", "open"))


def test_a_volume_is_not_copied_if_it_is_being_deleted_or_its_directory_has_another_name():
    volume = placed(None)
    released = volume | {"status": {"phase": "Released"}}
    deleted = released | {"spec": volume["spec"] | {"persistentVolumeReclaimPolicy": "Delete"}}
    renamed = volume | {"metadata": {"name": "other"}}
    managed = map(volume_state.is_managed, (volume, released, deleted, renamed))
    assert [*managed] == [True, True, False, False]
