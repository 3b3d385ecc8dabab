"""A sandbox takes along only the open folder that Podling has made for it."""

import os

import pytest

from podling.node.runtime import open_folders

pytestmark = pytest.mark.also_as_root


@pytest.mark.parametrize(
    ("name", "is_own", "stays"),
    [("podling-pod-a", True, False), ("podling-pod-a", False, True), ("photos", True, True)],
)
def test_a_folder_of_another_name_or_owner_stays(tmp_path, monkeypatch, name, is_own, stays):
    work = tmp_path / name / "sandbox"
    work.mkdir(parents=True)
    (tmp_path / open_folders.LINK).symlink_to(work)
    if not is_own:
        monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    open_folders.remove(tmp_path)
    assert work.parent.exists() == stays
