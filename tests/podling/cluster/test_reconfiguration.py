"""The version of Kubernetes of a stored cluster can be raised, but not lowered."""

from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster import reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.machines import membership
from podling.cluster.machines.roster import Machine
from podling.cluster.state import cluster_file
from podling.kube.versions import Version
from podling.operate.backups import inheritance
from tests.podling.cluster.state.sample import CLUSTER

FIXTURE = Path(__file__).parents[2] / "releases/formats/cluster-1-kubernetes-version.yaml"
OLD = replace(CLUSTER, kubernetes_version="1.33", feature_gates="ImageVolume=false")


def test_the_stored_version_and_gates_are_read():
    assert cluster_file.load(FIXTURE).kubernetes == Version(33, 1, (("ImageVolume", True),))


def test_raising_restarts_replicas_and_nodes():
    raised, restarted = reconfiguration.plan(OLD, {"kubernetes_version": "1.35"})
    assert raised == replace(OLD, kubernetes_version="1.35")
    assert {each.name for each in (*OLD.replicas, *OLD.nodes)} <= set(restarted)


def test_only_a_new_cluster_can_get_a_lower_version():
    joined = membership.on_machine(OLD, Machine("b", "192.0.2.2", "uid", "node"), joined=True)
    assert joined.kubernetes == OLD.kubernetes
    for cluster in (CLUSTER, OLD, joined):
        with pytest.raises(LauncherError, match=r"cannot be lowered to 1\.32"):
            reconfiguration.plan(cluster, {"kubernetes_version": "1.32"})
    new, _ = reconfiguration.plan(CLUSTER, {"kubernetes_version": "1.32"}, is_new=True)
    assert new.kubernetes.minor == 32


def test_raising_is_refused_if_a_stored_gate_cannot_keep_its_state():
    with pytest.raises(LauncherError, match=r"ImageVolume=false.* with --feature-gates"):
        reconfiguration.plan(OLD, {"kubernetes_version": "1.36"})
    assert reconfiguration.plan(OLD, {"kubernetes_version": "1.36", "feature_gates": ""})


def test_a_restore_keeps_the_version_of_the_backup_until_up_raises_it():
    given = {"kubernetes_version"}
    assert inheritance.shape(ClusterSpec(kubernetes_version="1.34"), OLD, given)
    assert inheritance.settings(CLUSTER, OLD, given).kubernetes == OLD.kubernetes
    with pytest.raises(LauncherError, match=r"the backup has Kubernetes 1\.33"):
        inheritance.shape(ClusterSpec(kubernetes_version="1.32"), OLD, given)


def test_an_in_memory_cluster_stores_nothing_and_so_can_start_again_with_a_lower_version():
    lowered, _ = reconfiguration.plan(replace(OLD, in_memory=True), {"kubernetes_version": "1.31"})
    assert lowered.kubernetes.minor == 31


@pytest.mark.parametrize("version", [[], ["--kubernetes-version=1.33"]])
def test_a_refused_gate_creates_nothing(tmp_path, version):
    up = "--dir", str(tmp_path / "c"), "up", "--feature-gates=GenericWorkload=true"
    assert "GenericWorkload=true: it is off" in CliRunner().invoke(main, [*up, *version]).output
    assert not (tmp_path / "c").exists()


def test_strict_is_a_preset_that_given_settings_override_and_false_undoes():
    strict, _ = reconfiguration.plan(CLUSTER, {"strict": True, "drop_denied": False})
    assert (strict.stand_ins, strict.endpoint_failover) == ("never", False)
    assert strict.exceptions_to_strict() == ["--drop-denied=false"]
    assert reconfiguration.plan(strict, {}) == (strict, [])
    assert reconfiguration.plan(strict, {"strict": False})[0] == CLUSTER
    own = replace(CLUSTER, stand_ins="first")
    assert reconfiguration.plan(own, {"strict": False}) == (own, [])


def test_a_strict_cluster_has_an_alpha_field_only_with_its_gate():
    strict, _ = reconfiguration.plan(CLUSTER, {"strict": True})
    assert [each.name for each in strict.kubernetes.lacking()] == ["ContainerStopSignals"]
    assert not replace(strict, feature_gates="ContainerStopSignals=true").kubernetes.lacking()
    assert replace(strict, kubernetes_version="1.30").kubernetes.minor == 30
