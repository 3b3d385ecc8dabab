"""Clusters and test suites that behave as an earlier version of Kubernetes."""

import json

import pytest

from tests.e2e.inner_pytest import inner_pytest
from tests.e2e.shell import SMALL, Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

SUITE = """
import pytest

def served(cluster):
    return cluster.api.request("GET", "/version")["minor"]

def test_each(podling_api, podling_kubernetes_version):
    assert f"1.{served(podling_api)}" == podling_kubernetes_version

@pytest.mark.podling(kubernetes_version="1.33")
def test_marked(podling_api):
    assert served(podling_api) == "33"

def test_without_a_cluster(request):
    assert not hasattr(request.node, "callspec")
"""


@pytest.mark.release
def test_pytest_runs_each_test_on_each_version_unless_its_mark_chooses_one(tmp_path):
    with inner_pytest(tmp_path, SUITE, "--podling-versions=1.31,1.37", "-v") as (inner, _):
        output = inner.communicate()[0]
    assert "test_each[1.31] PASSED" in output, output
    assert " 4 passed" in output, output


@pytest.mark.parametrize("setting", ['"1.31,1.37"', '["1.31", "1.37"]'])
def test_the_configuration_of_pytest_has_the_versions_as_a_text_or_a_list(tmp_path, setting):
    file = tmp_path / "versions.toml"
    file.write_text(f"[tool.pytest.ini_options]\npodling_versions = {setting}")
    with inner_pytest(tmp_path, SUITE, "-c", str(file), "--collect-only") as (inner, _):
        output = inner.communicate()[0]
    assert "test_each[1.31]" in output and "test_each[1.37]" in output, output


def test_a_cluster_is_raised_with_its_objects_and_is_not_lowered(tmp_path):
    podling, backup = Shell(tmp_path / "c"), str(tmp_path / "backup.tar.gz")

    def get(kind):
        return json.loads(podling("kubectl", "get", kind, "-o", "json"))["items"]

    def versions():
        return {
            each["status"]["nodeInfo"]["kubeletVersion"].partition("+")[0] for each in get("no")
        }

    old = "--kubernetes-version", "v1.31.4", "--feature-gates", "ImageVolume=true"
    try:
        podling("up", *SMALL, "--hollow-nodes", "1", *old)
        podling("kubectl", "create", "deployment", "a", "--image=busybox", "--", "sleep", "1000")
        podling("kubectl", "rollout", "status", "deployment/a")
        assert versions() == {"v1.31.4"}
        assert "doesn't have a resource type" in podling(
            "kubectl", "get", "servicecidrs", fails=True
        )
        (before,) = get("pods")
        assert "generation" not in before["metadata"]
        podling("backup", backup)
        assert "cannot be lowered" in podling("up", "--kubernetes-version", "1.30", fails=True)
        podling("up", "--kubernetes-version", "1.34", "--feature-gates", "")
        eventually(lambda: versions() == {"v1.34.0"}, 60, lambda: "the nodes' new version")
        (after,) = get("pods")
        assert (after["metadata"]["uid"], after["spec"]) == (
            before["metadata"]["uid"],
            before["spec"],
        )
        assert after["metadata"]["generation"] == 1
        assert "ImageVolume" not in (podling.root / "cluster.yaml").read_text()
    finally:
        podling("down", "--purge")
    lower = "up", "--restore", backup, "--kubernetes-version", "1.30"
    assert "the backup has Kubernetes 1.31" in podling(*lower, fails=True)
    assert not (podling.root / "cluster.yaml").exists()
