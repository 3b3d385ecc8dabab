"""The real Prometheus Operator, installed from its own unchanged bundle, manages a Prometheus.

Its images are made here from the programs, and loaded under their usual names.
"""

import json
import re
import shutil
import subprocess
from functools import partial
from pathlib import Path
from urllib.parse import quote

import pytest

from tests import abilities
from tests.e2e.go_programs import go_program
from tests.e2e.shell import Shell
from tests.node.images import made_images
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.foreign("prometheus"),
    abilities.needs(abilities.CONTAINERS),
    pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed"),
]

MONITORING = """
apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata: {name: main}
spec:
  version: VERSION
  securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}}
  scrapeConfigSelector: {}
  ruleSelector: {}
  scrapeInterval: 2s
  evaluationInterval: 2s
---
apiVersion: monitoring.coreos.com/v1alpha1
kind: ScrapeConfig
metadata: {name: operator}
spec:
  staticConfigs:
  - {targets: ["prometheus-operator:8080"], labels: {job: prometheus-operator}}
"""
"""It has no ServiceMonitor, as Debian builds Prometheus without discovery for Kubernetes."""
RULE = """
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: sums}
spec:
  groups:
  - name: sums
    rules: [{record: "targets:up", expr: sum(up)}]
"""


def image_of(program: Path, name: str) -> made_images.MadeImage:
    """An image with the program at /bin/NAME, and the libraries that it loads."""
    link = made_images.layer({f"bin/{name}": made_images.link(f"bin/{name}", str(program))})
    return made_images.image([made_images.copies(str(program)), link], Entrypoint=[f"/bin/{name}"])


@pytest.mark.timeout(600)
def test_it_runs_a_prometheus_and_reconfigures_it(podling: Shell, tmp_path: Path) -> None:
    bundle, prometheus = (
        go_program("prometheus-operator.yaml"),
        Path(str(shutil.which("prometheus"))),
    )
    images = {
        name: image_of(go_program(program), program)
        for name, program in re.findall(r"(quay.io/[\w-]+/([\w-]+):v[\d.]+)", bundle.read_text())
    }
    said = subprocess.check_output([prometheus, "--version"], text=True, stderr=subprocess.STDOUT)
    version = "v" + re.findall(r"version ([\d.]+)", said)[0]
    images[f"quay.io/prometheus/prometheus:{version}"] = image_of(prometheus, "prometheus")
    made_images.write_layout(tmp_path / "images", images)
    podling("image", "load", str(tmp_path / "images"))
    podling("up", "--replicas=1", "--nodes=1")
    kubectl = partial(podling, "kubectl")

    def apply(text: str) -> None:
        (tmp_path / "objects.yaml").write_text(text)
        kubectl("apply", "-f", str(tmp_path / "objects.yaml"))

    def answers(query: str) -> None:
        path = "/api/v1/namespaces/default/pods/prometheus-main-0:9090/proxy/api/v1/query"
        get = ("get", "--raw", f"{path}?query={quote(query)}")
        eventually(lambda: bool(json.loads(kubectl(*get))["data"]["result"]), 200, lambda: query)

    kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
    kubectl("apply", "--server-side", "-f", str(bundle))
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    apply(MONITORING.replace("VERSION", version))
    kubectl("wait", "--for=condition=Available", "prometheus/main", "--timeout=170s")
    answers('up{job="prometheus-operator"} == 1')
    apply(RULE)
    answers("targets:up == 1")
    kubectl("delete", "prometheus", "main")
    kubectl("wait", "--for=delete", "pod/prometheus-main-0", "--timeout=120s")
