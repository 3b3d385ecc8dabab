"""Merging a cluster into the user's kubeconfig leaves everything else there as it was."""

from pathlib import Path

import pytest
import yaml

from podling.cluster.errors import LauncherError
from podling.cluster.identity import user_kubeconfig
from podling.cluster.layout import Layout
from tests.special_files import every_kind, special

LAYOUT = Layout(Path("/clusters/one"))
SERVER = "https://127.9.0.1:6443"
OTHERS = {
    "apiVersion": "v1",
    "kind": "Config",
    "preferences": {"colors": True},
    "clusters": [{"name": "work", "cluster": {"server": "https://work.example.com"}}],
    "users": [{"name": "ann", "user": {"token": "0123"}}],
    "contexts": [{"name": "work", "context": {"cluster": "work", "user": "ann"}}],
    "current-context": "work",
}


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "config"
    path.write_text(yaml.safe_dump(OTHERS))
    return path


def test_merging_and_removing_restores_the_file_and_keeps_the_current_context(path):
    assert not user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
    assert [c["name"] for c in yaml.safe_load(path.read_text())["contexts"]] == ["work", "podling"]
    assert user_kubeconfig.remove(Layout(Path("/clusters/two")), path) == []
    assert user_kubeconfig.remove(LAYOUT, path) == ["podling"]
    assert yaml.safe_load(path.read_text()) == OTHERS


def test_a_new_file_is_private_and_uses_the_context(tmp_path):
    path = tmp_path / "new home" / ".kube" / "config"
    assert user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
    assert path.stat().st_mode & 0o777 == 0o600
    user_kubeconfig.remove(LAYOUT, path)
    assert yaml.safe_load(path.read_text())["current-context"] == ""


def test_merging_again_keeps_the_namespace_that_the_user_chose(path):
    user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
    config = yaml.safe_load(path.read_text())
    config["contexts"][1]["context"]["namespace"] = "shop"
    path.write_text(yaml.safe_dump(config))
    user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
    assert yaml.safe_load(path.read_text()) == config


@pytest.mark.parametrize("name", ["work", "ann"])
def test_a_name_of_another_cluster_or_user_is_refused(path, name):
    before = path.read_bytes()
    with pytest.raises(LauncherError, match="choose a different --name"):
        user_kubeconfig.merge(LAYOUT, SERVER, path, name)
    assert (path.read_bytes(), list(path.parent.iterdir())) == (before, [path])


@pytest.mark.parametrize("text", ["a: [", "- 1", "text", "clusters: 5", "users: [{user: {}}]"])
def test_a_damaged_file_is_left_alone(path, text):
    path.write_text(text)
    with pytest.raises(LauncherError, match=str(path)):
        user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
    assert path.read_text() == text


def test_a_symbolic_link_and_the_mode_stay(path):
    link = path.with_name("link")
    link.symlink_to(path)
    path.chmod(0o640)
    user_kubeconfig.merge(LAYOUT, SERVER, link, "podling")
    assert link.is_symlink()
    assert (path.stat().st_mode & 0o777, SERVER in path.read_text()) == (0o640, True)


def test_the_clusters_own_kubeconfig_is_never_the_target(path):
    def target(listed):
        return user_kubeconfig.search_path(LAYOUT, {"KUBECONFIG": listed})[0]

    assert target(f"{LAYOUT.kubeconfig}:/missing:{path}") == path
    assert target(str(LAYOUT.kubeconfig)) == target("") == Path.home() / ".kube" / "config"


@every_kind
def test_a_special_file_stays_what_it_is(tmp_path, kind):
    with special(kind, tmp_path, SERVER.encode()) as path:
        assert user_kubeconfig.merge(LAYOUT, SERVER, path, "podling")
