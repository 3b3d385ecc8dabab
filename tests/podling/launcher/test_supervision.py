"""The unit that `podling install` writes, judged by systemd."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.launcher import supervision


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="there is no systemd-analyze")
@pytest.mark.parametrize("user", [False, True])
def test_systemd_accepts_the_unit_whatever_the_folder_is_called(tmp_path: Path, user: bool) -> None:
    unit = tmp_path / "podling.service"
    unit.write_text(supervision.unit(Layout(Path('/srv/100%z "odd')), user=user))
    done = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, check=False)
    lines = (done.stdout + done.stderr).decode().splitlines()
    # That remark is about this machine, and not about the unit.
    assert not [each for each in lines if "podling.service" in each and "cgroups v1" not in each]


def test_the_unit_keeps_proxy_and_ca_settings_but_no_password(tmp_path, monkeypatch):
    layout = Layout(tmp_path)
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.example:3128")
    monkeypatch.setenv("SSL_CERT_FILE", "/etc/own-ca.pem")
    monkeypatch.setenv("http_proxy", 'http://me:s3"cr$t@proxy.example')
    unit = supervision.unit(layout, user=False)
    supervision.save_private_environment(layout)
    assert 'Environment="HTTPS_PROXY=http://proxy.example:3128"\n' in unit
    assert 'Environment="SSL_CERT_FILE=/etc/own-ca.pem"\n' in unit
    assert "me:s3" not in unit
    assert f"EnvironmentFile={layout.service_environment}\n" in unit
    assert layout.service_environment.stat().st_mode & 0o077 == 0
    # systemd reads double quotes as a shell does.
    script = f'. {layout.service_environment}; printf %s "$http_proxy"'
    assert (
        subprocess.check_output(["sh", "-c", script], env={}) == b'http://me:s3"cr$t@proxy.example'
    )


def test_a_copied_directory_does_not_control_the_service_of_the_original(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    original, copy = Layout(tmp_path / "original"), Layout(tmp_path / "copy")
    unit = supervision.unit_directory(user=True) / "podling.service"
    unit.parent.mkdir(parents=True)
    unit.write_text(supervision.unit(original, user=True))
    for layout in (original, copy):
        layout.root.mkdir()
        layout.cluster_file.touch()
        layout.service.write_text("true --user start podling.service")
    assert supervision.start_service(original)
    assert not supervision.start_service(copy)
    assert supervision.misplaced_service(copy) == unit


def test_a_renewed_unit_keeps_its_variables_and_a_users_edits(tmp_path, monkeypatch):
    layout = Layout(tmp_path)
    monkeypatch.setenv("NO_PROXY", "example.test")
    unit = supervision.unit(layout, user=False).replace("RestartSec=2", "RestartSec=9")
    monkeypatch.delenv("NO_PROXY")
    earlier = unit[: unit.index("ExecReload=")] + unit[unit.index("ExecStop=") :]
    assert supervision.renewed_unit(layout, earlier, is_old=False) == unit


def test_the_service_waits_for_the_disk_that_the_cluster_is_on(tmp_path):
    (tmp_path / "link").symlink_to("/mnt/late disk")
    unit = supervision.unit(Layout(tmp_path / "link"), user=False)
    assert f'\nRequiresMountsFor="{tmp_path}/link" "/mnt/late disk"\n' in unit.split("[Service]")[0]


def test_the_unit_of_an_earlier_release_comes_to_wait_for_the_disk(tmp_path):
    layout = Layout(tmp_path)
    unit = supervision.unit(layout, user=False)
    earlier = unit[: unit.index("RequiresMountsFor=")] + unit[unit.index("ConditionPathExists=") :]
    assert supervision.renewed_unit(layout, earlier, is_old=False) == unit


def test_a_unit_keeps_another_python_unless_that_is_outdated_or_gone(tmp_path):
    layout = Layout(tmp_path)
    unit = supervision.unit(layout, user=False)
    other = unit.replace(f'"{sys.executable}"', f'"{tmp_path}/100%%"')
    assert supervision.renewed_unit(layout, other, is_old=False) == unit
    (tmp_path / "100%").touch()
    assert supervision.renewed_unit(layout, other, is_old=False) == other
    assert supervision.renewed_unit(layout, other, is_old=True) == unit


@pytest.mark.parametrize("user", [False, True])
def test_the_service_starts_at_boot_and_reaches_other_servers_as_the_shell_does(
    tmp_path, monkeypatch, user
):
    proxies = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"]
    kept = ["PATH", "SSL_CERT_DIR", *proxies, *map(str.lower, proxies)]
    for name in (*kept, "API_TOKEN"):
        monkeypatch.setenv(name, "/of/the/shell")
    monkeypatch.setenv("PATH", "/home/me@example/bin")  # That is no password.
    monkeypatch.setenv("SSL_CERT_FILE", "own.pem")
    monkeypatch.chdir(tmp_path)
    layout = Layout(tmp_path)
    layout.service_environment.write_text("a former password")
    supervision.save_private_environment(layout)
    unit = supervision.unit(layout, user=user)
    found = dict(re.findall(r'(?m)^Environment="(\w+)=(.*)"$', unit))
    assert found.pop("SSL_CERT_FILE") == str(tmp_path / "own.pem") and set(found) == set(kept)
    assert "EnvironmentFile" not in unit and not layout.service_environment.exists()
    assert f"\nWantedBy={'default' if user else 'multi-user'}.target\n" in unit


def test_systemd_expands_nothing_in_the_path_of_the_cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("http_proxy", "http://me:secret@proxy.example")
    layout = Layout(Path('/srv/5%h $HOME "a\\b'))
    (tmp_path / "unit").write_text(unit := supervision.unit(layout, user=False))
    assert r'"--dir" "/srv/5%%h $$HOME \"a\\b" down' in unit
    for key in ("PIDFile", "EnvironmentFile", "ConditionPathExists"):
        assert f'\n{key}=/srv/5%%h $HOME "a\\b/' in unit
    assert supervision.cluster_of(tmp_path / "unit") == layout.cluster_file
