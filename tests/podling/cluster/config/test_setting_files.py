"""A file that a setting names is read and checked before anything starts."""

import pytest

from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError

POLICY = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n"
SCHEDULER = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
WEBHOOK = """
clusters: [{name: a, cluster: {server: "https://audit.example"}}]
users: [{name: a, user: {token: secret}}]
contexts: [{name: a, context: {cluster: a, user: a}}]
current-context: a
"""


def stored(**settings):
    return reconfiguration.requested(ClusterSpec(**settings), print)


@pytest.mark.parametrize(
    ("setting", "content"),
    [
        ("audit_policy_file", POLICY),
        ("scheduler_config", SCHEDULER),
        ("audit_webhook_config_file", WEBHOOK),
    ],
)
def test_the_text_is_stored_unless_it_has_credentials(tmp_path, monkeypatch, setting, content):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(LauncherError, match="No such file"):
        stored(**{setting: "given"})
    (tmp_path / "given").write_text("kind: Other")
    with pytest.raises(LauncherError):
        stored(**{setting: "given"})
    (tmp_path / "given").write_text(content)
    expected = str(tmp_path / "given") if content is WEBHOOK else content
    assert stored(**{setting: "given"}) == {setting: expected}


def test_an_empty_path_turns_auditing_settings_off_and_no_path_keeps_them():
    cleared = {"audit_policy_file": "", "audit_webhook_config_file": "", "audit_log_path": ""}
    assert stored(**cleared) == cleared
    assert stored() == stored(scheduler_config="") == {}
