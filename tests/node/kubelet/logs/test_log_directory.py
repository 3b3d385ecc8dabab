from pathlib import Path

from podling.node.kubelet.logs.log_directory import LogDirectory
from tests.node.kubelet.builders import pod


def test_removal_follows_no_link_that_a_log_collector_made(tmp_path: Path) -> None:
    for name in ("mine", "pods/a_b_c"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "mine/thesis").touch()
    (tmp_path / "pods/a_b_c/link").symlink_to(tmp_path / "mine")
    LogDirectory(tmp_path).keep(())
    assert (tmp_path / "mine/thesis").exists()
    assert not (tmp_path / "pods/a_b_c").exists()


def test_files_have_the_names_that_collectors_parse(tmp_path: Path) -> None:
    logs = LogDirectory(tmp_path)
    owner = pod(uid="u")
    logs.make(owner, "app")
    logs.link(owner, "app", "id", "app/0.log")
    target = (tmp_path / "containers/web_default_app-id.log").readlink()
    assert target == Path("../pods/default_web_u/app/0.log")
    assert (tmp_path / "pods/default_web_u/app").stat().st_mode & 0o777 == 0o755


def test_the_longest_name_is_cut_and_its_removal_spares_a_starting_pod(tmp_path: Path) -> None:
    logs = LogDirectory(tmp_path)
    long = pod(name="n" * 253, uid="u")
    for each in (long, pod(uid="v")):
        logs.make(each)
        logs.link(each, "app", "id", "0.log")
    assert logs.of(long).name == f"default_{'n' * 245}_u"
    assert (tmp_path / f"containers/{'n' * 251}.log").is_symlink()
    logs.remove_pod(long)
    assert {p.name for p in tmp_path.glob("*/*")} == {"default_web_v", "web_default_app-id.log"}
