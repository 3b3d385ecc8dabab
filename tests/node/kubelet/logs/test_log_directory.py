from pathlib import Path

from podling.node.kubelet.logs.log_directory import LogDirectory


def test_removal_follows_no_link_that_a_log_collector_made(tmp_path: Path) -> None:
    for name in ("mine", "pods/a_b_c"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "mine/thesis").touch()
    (tmp_path / "pods/a_b_c/link").symlink_to(tmp_path / "mine")
    LogDirectory(tmp_path).keep(())
    assert (tmp_path / "mine/thesis").exists()
    assert not (tmp_path / "pods/a_b_c").exists()
