"""A user without a home directory gets a private substitute."""

import os

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.node import user_home
from podling.node.runtime.shim.isolation import credentials
from tests import abilities


@pytest.fixture(params=["no home", "an unwritable home"])
def substitute(request, monkeypatch, tmp_path):
    for name in ("HOME", "XDG_CACHE_HOME", "KUBECONFIG", "PODLING_DIR", "PODLING_KIND_DIR"):
        monkeypatch.delenv(name, raising=False)
    if request.param == "an unwritable home":
        monkeypatch.setenv("HOME", os.devnull)  # Not even root can create anything in there.
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    return tmp_path / f"podling-home-{os.geteuid()}"


def podling(*arguments):
    return CliRunner().invoke(main, arguments, catch_exceptions=False)


@pytest.mark.parametrize("command", ["down --purge", "envtest", "kind"])
def test_commands_use_a_private_substitute(substitute, command):
    done = podling(*command.split())
    assert done.exit_code == 0
    assert str(substitute) in done.output
    assert substitute.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("flaw", ["open", "link", "foreign"])
def test_a_substitute_that_others_control_is_refused_where_it_is_needed(substitute, tmp_path, flaw):
    substitute.mkdir(mode=0o700)
    if flaw == "open":
        substitute.chmod(0o777)
    elif flaw == "link":
        substitute.symlink_to(substitute.rename(tmp_path / "elsewhere"))
    else:
        abilities.require(abilities.CHOWN)
        os.chown(substitute, os.geteuid() + 1, -1)

    assert "set HOME to a directory of yours" in podling("down").output
    assert podling("kind").output.startswith("false\n")
    assert podling("down", "--purge", f"--dir={tmp_path}/c").exit_code == 0
    assert podling(f"--dir={tmp_path}/c", "down").exit_code == 0
    assert not list(substitute.iterdir())


def test_kind_creates_no_cluster_that_kubectl_would_not_find(substitute):
    assert "set KUBECONFIG" in podling("kind", "create", "cluster").output
    assert not list(substitute.iterdir())


def test_the_clusters_of_such_a_user_are_still_hidden_from_each_other(substitute, tmp_path):
    (tmp_path / "c/pki").mkdir(parents=True)
    credentials.register_cluster(tmp_path / "c")
    assert f"{tmp_path}/c/pki" in credentials.of_other_clusters("")


def test_a_cluster_in_a_home_that_has_become_read_only_is_still_found(monkeypatch, tmp_path):
    (tmp_path / ".podling").mkdir(mode=0o500)
    tmp_path.chmod(0o500)
    monkeypatch.setenv("HOME", str(tmp_path))
    assert user_home.place(".podling") == tmp_path / ".podling"
    tmp_path.chmod(0o700)
