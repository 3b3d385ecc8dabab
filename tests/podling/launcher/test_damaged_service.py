"""The files of `podling install`, as a power cut left them before they were synced."""

from podling.cluster.layout import Layout
from podling.launcher import supervision


def test_an_empty_file_is_named_and_the_cluster_starts_without_its_service(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    layout = Layout.at(tmp_path)
    assert supervision.damaged_service(layout) is None

    layout.service.touch()
    assert supervision.damaged_service(layout) == layout.service
    assert not supervision.start_service(layout)

    layout.service.write_text("true --user start podling.service")
    unit = tmp_path / "systemd/user/podling.service"
    unit.parent.mkdir(parents=True)
    unit.touch()
    assert supervision.damaged_service(layout) == unit
    assert not supervision.start_service(layout)

    unit.write_text(supervision.unit(layout, user=True))
    assert supervision.damaged_service(layout) is None
    assert supervision.start_service(layout)
