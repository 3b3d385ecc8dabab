"""Which units `podling uninstall` removes."""

import shutil

import pytest

from podling.cluster.layout import Layout
from podling.launcher import supervision


@pytest.fixture
def layout(tmp_path):
    made = Layout.at(tmp_path / "cluster")
    made.root.mkdir()
    made.cluster_file.touch()
    made.service.write_text("true --user start podling.service")
    return made


@pytest.fixture
def unit(layout, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    path = tmp_path / "systemd/user/podling.service"
    path.parent.mkdir(parents=True)
    path.write_text(supervision.unit(layout, user=True))
    return path


def test_the_units_of_users_and_of_other_clusters_are_left_alone(layout, unit, tmp_path):
    unit.with_stem("mine").write_text(f"[Unit]\nConditionPathExists={layout.cluster_file}\n")
    unit.with_stem("other").write_text(supervision.unit(Layout.at(tmp_path / "b"), user=True))
    unit.with_stem("empty").touch()
    assert supervision.units(layout, user=True) == [unit]


def test_a_moved_or_purged_cluster_has_its_unit_but_a_copy_does_not(layout, unit, tmp_path):
    copy = Layout.at(shutil.copytree(layout.root, tmp_path / "copy"))
    assert supervision.units(copy, user=True) == []
    shutil.rmtree(layout.root)
    assert supervision.units(copy, user=True) == supervision.units(layout, user=True) == [unit]


def test_a_unit_that_a_power_cut_emptied_goes_with_its_link(layout, unit):
    unit.write_text("")
    wants = unit.with_name("default.target.wants")
    wants.mkdir()
    (wants / unit.name).symlink_to(unit)
    supervision.remove_unit(*supervision.units(layout, user=True))
    assert list(unit.parent.rglob("*")) == [wants]
