"""The admission flags of `podling up`, and the plugins that work with controllers."""

from functools import partial
from pathlib import Path

import pytest

from tests.e2e.shell import Shell
from tests.podling.cluster.config.admission_files import file_with, inline
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]


def test_a_cluster_keeps_its_admission_settings(podling: Shell, tmp_path: Path) -> None:
    kubectl = partial(podling, "kubectl")
    file = file_with(tmp_path, inline(exemptions={}))
    podling(
        *("up", "--replicas=1", "--nodes=1", "--hollow-nodes=2"),
        "--enable-admission-plugins=AlwaysPullImages,OwnerReferencesPermissionEnforcement",
        f"--admission-control-config-file={file}",
    )
    file.unlink()
    taints = partial(kubectl, "get", "nodes", "-o=jsonpath={..taints}")
    eventually(lambda: "not-ready" not in taints(), 60, taints)
    kubectl("wait", "--for=create", "--namespace=kube-system", "pod/etcd-replica-1")
    privileged = ("run", "root", "--image=pause:1", "--privileged")
    assert 'violates PodSecurity "baseline:latest"' in kubectl(*privileged, fails=True)
    said = kubectl("create", "deployment", "web", "--image=pause:1", "--port=80")
    assert 'would violate PodSecurity "restricted:v1.30"' in said
    kubectl("expose", "deployment", "web")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s")
    assert kubectl("get", "pods", "-o=jsonpath={..imagePullPolicy}") == "Always"
    slices = partial(kubectl, "get", "endpointslices")
    eventually(lambda: "web-" in slices(), 60, slices)
    overlap = podling("up", "--disable-admission-plugins=AlwaysPullImages", fails=True)
    assert "AlwaysPullImages is in both" in overlap
    podling("up", "--disable-admission-plugins=PodSecurity")
    kubectl(*privileged)
