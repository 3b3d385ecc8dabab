"""The flags of `podling up`, `--config`, `ClusterSpec` and `cluster.yaml` share one table."""

import dataclasses
from pathlib import Path

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cli.running.cluster import up
from podling.cli.shared.setting_options import given_settings
from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import settings
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster, NodeEntry, ReplicaEntry

CLUSTER = Cluster(
    1, 2, "127.9.0.0/16", "127.9.0.1", 6443, "127.9.0.10", "local",
    (ReplicaEntry("replica-1", 1, "127.9.0.2", 1, 2, 3),),
    (NodeEntry("node-1", "127.9.0.3", 4, 5),),
)  # fmt: skip


def given(*arguments):
    context = up.make_context("up", list(arguments))
    return given_settings(context, context.params)


def config(tmp_path, text):
    path = tmp_path / "podling.yaml"
    path.write_text(text)
    return "--config", str(path)


def test_every_row_has_flags_a_field_of_the_spec_and_help():
    options = {option.name: option for option in up.params}
    for name, row in settings.ALL.items():
        assert hasattr(ClusterSpec(), name)
        assert all(options[flag.name].help.endswith(".") for flag in row.flags)


def test_every_stored_row_is_a_key_of_the_cluster_file(tmp_path):
    cluster_file.save(CLUSTER, tmp_path / "cluster.yaml")
    lines = (tmp_path / "cluster.yaml").read_text().splitlines()
    assert lines[0] == "version: 1"
    absent = {row.name for row in settings.STORED} - {line.partition(":")[0] for line in lines}
    absent -= {row.name for row in settings.INHERITED}
    assert not absent
    assert cluster_file.load(tmp_path / "cluster.yaml") == CLUSTER


def test_only_what_was_typed_counts_as_given():
    assert given() == {}
    assert given("--nodes=3", "--controllers=") == {"nodes": 3, "controllers": ""}


def test_a_file_of_the_first_format_gives_the_same_settings_as_flags():
    file = Path(__file__).with_name("up_config_version_1.yaml")
    assert given("--config", str(file)) == given(
        "--replicas=1",
        "--max-pods=50",
        "--timings=upstream",
        "--controllers=*,-deployment",
        "--registry-mirror=mirror.example.com",
        "--registry-mirror=ghcr.io=cache.example.com:5000",
        "--oidc-issuer-url=https://issuer.example.com",
        "--oidc-client-id=007",
        "--oidc-required-claim=team=a",
    )


def test_flags_win_over_the_file(tmp_path):
    file = config(tmp_path, "nodes: 1\nreplicas: 1\n")
    assert given("--nodes=2", *file) == {"nodes": 2, "replicas": 1}


def test_paths_in_the_file_start_at_its_directory(tmp_path):
    (tmp_path / "tokens.csv").write_text("secret,ann,1\n")
    (tmp_path / "volumes").mkdir()
    found = given(*config(tmp_path, "token-auth-file: tokens.csv\nshared-volumes: volumes\n"))
    assert found == {"static_tokens": "secret,ann,1\n", "shared_volumes": str(tmp_path / "volumes")}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("max_pods: 5", "unknown setting max_pods; did you mean max-pods?"),
        ("replicas: 12", "replicas: 12 is not in the range"),
        ("nodes: many", "nodes: 'many' is not a valid integer"),
        ("nodes: [1, 2]", "nodes must be a single value"),
        ("nodes: 1\nnodes: 2", "nodes"),
        ("etcd-cafile: missing.crt", "etcd-cafile: File"),
        ("version: 2", "the file has version 2"),
        ("- nodes", "expected a map of settings"),
        ("controllers: *,-job", "not valid YAML"),
    ],
)
def test_a_wrong_file_is_named_with_its_key_and_creates_nothing(tmp_path, text, message):
    root = tmp_path / "cluster"
    result = CliRunner().invoke(main, ["--dir", str(root), "up", *config(tmp_path, text)])
    assert result.exit_code == 1
    assert "podling.yaml: " in result.output
    assert message in result.output
    assert not root.exists()


def test_help_begins_with_the_common_options():
    text = CliRunner().invoke(main, ["up", "--help-all"]).output
    assert text.index("Common options:") < text.index("--replicas") < text.index("Capacity:")


@pytest.mark.parametrize(
    ("spec", "restarted"),
    [
        (ClusterSpec(), []),
        (ClusterSpec(nodes=5, max_pods=7, controllers="*"), []),
        (ClusterSpec(controllers=""), ["replica-1"]),
        (ClusterSpec(insecure_registry="cache:5000", hollow_nodes=2), ["hollow-nodes", "node-1"]),
    ],
)
def test_a_change_restarts_only_the_processes_that_read_it(spec, restarted):
    changed, names = reconfiguration.plan(CLUSTER, reconfiguration.requested(spec, print))
    assert names == restarted
    assert (changed == CLUSTER) == (not restarted)


def test_a_fixed_setting_is_reported_only_if_it_differs(tmp_path):
    same = {"nodes": 1, "network": "auto", "max_nodes": 0, "advertise": "", "controllers": ""}
    assert not list(reconfiguration.ignored(Layout(tmp_path), CLUSTER, same))
    cluster = dataclasses.replace(CLUSTER, max_pods=20)
    assert list(
        reconfiguration.ignored(Layout(tmp_path), cluster, {"max_pods": 5, "name": "a"})
    ) == [
        "--max-pods is for a new cluster; this one keeps its own: 20",
        "--name is for a new cluster; this one keeps its own: none",
    ]
