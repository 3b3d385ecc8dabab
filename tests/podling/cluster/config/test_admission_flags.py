"""The flags that choose and configure admission plugins."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.config import admission_flags
from podling.cluster.config.flag_values import SettingsError
from podling.controlplane.apiserver.admission import built_in, configuration
from podling.controlplane.apiserver.admission.pod_security.policy import Config, Policy, Standard
from tests.podling.cluster.config.admission_files import POD_SECURITY, file_with, inline


def test_the_flags_know_exactly_the_plugins_that_exist() -> None:
    assert configuration.OPTIONAL == built_in.PLUGINS
    assert {row.name for row in built_in.ORDERED_PLUGINS if row.required} == configuration.REQUIRED


@pytest.mark.parametrize("plugin", [inline(), {"name": "PodSecurity", "path": "security.yaml"}])
def test_the_stored_configuration_needs_no_other_file(tmp_path: Path, plugin: Any) -> None:
    (tmp_path / "security.yaml").write_text(json.dumps(POD_SECURITY))
    quota = {"name": "ResourceQuota", "configuration": {"limitedResources": []}}
    text = admission_flags.read_config(file_with(tmp_path, plugin, quota))
    (tmp_path / "security.yaml").unlink()
    defaults = Policy(Standard("baseline"), warn=Standard("restricted", "v1.30"))
    expected = Config(defaults, exempt_namespaces=frozenset({"kube-system"}))
    assert configuration.pod_security(text) == expected


@pytest.mark.parametrize(
    ("plugin", "message"),
    [
        (inline(defaults={"enforce": "strict"}), "defaults.enforce: must be one of privileged"),
        (inline(defaults={"enforced": "baseline"}), "unknown field `enforced`"),
        (inline(exemptions={"namespaces": ["A"]}), r"exemptions.namespaces\[0\]"),
        (inline(exemptions={"users": ["a"]}), "unknown field `users`"),
        (inline(kind="Other"), "must have `kind: PodSecurityConfiguration`"),
        ({"name": "PodSecurity", "path": "gone.yaml"}, "cannot read .*gone.yaml"),
        ({"name": "EventRateLimit"}, "has no admission plugin EventRateLimit"),
        (
            {"name": "ResourceQuota", "configuration": {"limitedResources": [{}]}},
            "does not support limitedResources of ResourceQuota",
        ),
        (
            {"name": "MutatingAdmissionWebhook", "configuration": {"kubeConfigFile": "a"}},
            "does not support kubeConfigFile of MutatingAdmissionWebhook",
        ),
    ],
)
def test_what_would_have_no_effect_is_refused(tmp_path: Path, plugin: Any, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        admission_flags.read_config(file_with(tmp_path, plugin))


@pytest.mark.parametrize(
    ("enable", "disable", "controllers", "off"),
    [
        ("", "AlwaysDeny,PodSecurity", "*", {"AlwaysDeny", "PodSecurity"}),
        ("", "", "*,-nodelifecycle", {"TaintNodesByCondition"}),
        ("TaintNodesByCondition", "", "", {"ServiceAccount"}),
    ],
)
def test_a_plugin_is_off_with_its_controller_unless_it_is_enabled(
    enable: str, disable: str, controllers: str, off: set[str]
) -> None:
    assert admission_flags.disabled(enable, disable, controllers) == off


@pytest.mark.parametrize("command", ["up", "apiserver --etcd-servers=http://127.0.0.1:1"])
@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--enable-admission-plugins=Priority,AlwaysDeny", "not have the admission plugin AlwaysD"),
        ("--disable-admission-plugins=Typo", "there is no admission plugin Typo, only Always"),
        ("--disable-admission-plugins=CertificateSigning", "CertificateSigning cannot be disabled"),
        (
            "--enable-admission-plugins=Priority --enable-admission-plugins=LimitRanger "
            "--disable-admission-plugins=Priority",
            "Priority is in both",
        ),
        ("--admission-control-config-file=/nowhere.yaml", "cannot read /nowhere.yaml"),
    ],
)
def test_wrong_flags_start_nothing(tmp_path: Path, command: str, flags: str, message: str) -> None:
    root = tmp_path / "c"
    result = CliRunner().invoke(main, ["--dir", str(root), *command.split(), *flags.split()])
    assert result.exit_code
    assert message in result.output
    assert not root.exists()
