"""The real Prometheus judges a cluster by the standard rules, set up as the guide says.

`KUBE_PROMETHEUS` names a checkout of github.com/prometheus-operator/kube-prometheus, and
`KUBE_PROMETHEUS_STACK` that chart, as `helm pull` saves it. Neither kube-state-metrics nor the node
exporter runs here, so the rules about their series are not judged.
"""

import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import quote

import pytest
import yaml

from podling.cluster.layout import Layout
from tests.docs.guide_runner import File, steps
from tests.e2e.monitored import run_workload
from tests.e2e.waiting import fetch_directly
from tests.ports import free_ports
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.release,
    pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed"),
]

GUIDE = (Path(__file__).parents[2] / "docs/guide/monitoring.md").read_text()


def source(variable):
    return os.environ.get(variable) or pytest.skip(f"${variable} is not set")


def manifests():
    """Return kube-prometheus's objects, without the monitors and groups that the guide names."""
    files = Path(source("KUBE_PROMETHEUS")).glob("manifests/kube[rP]*.yaml")
    objects = [yaml.safe_load(file.read_text()) for file in files]
    for spec in specs(objects, "PrometheusRule"):
        spec["groups"] = [group for group in spec["groups"] if f"`{group['name']}`" not in GUIDE]
    return [obj for obj in objects if f"`{obj['metadata']['name']}`" not in GUIDE]


def chart():
    """Return the chart's objects for the guide's values."""
    values = next(step.text for step in steps(GUIDE) if isinstance(step, File))
    command = ["helm", "template", source("KUBE_PROMETHEUS_STACK"), "--namespace=own", "--values=-"]
    text = subprocess.check_output(command, input=values, text=True)
    return list(filter(None, yaml.safe_load_all(text)))


def specs(objects, kind):
    return [obj["spec"] for obj in objects if obj["kind"] == kind]


def scrapes(objects, kubectl):
    """Yield the job, path and addresses for each endpoint that monitors the cluster itself."""
    (servers,) = json.loads(kubectl("get", "endpointslices", "-o=json"))["items"]
    port = servers["ports"][0]["port"]
    kubelet = "{.status.addresses[0].address}:{.status.daemonEndpoints.kubeletEndpoint.Port} "
    addresses = {
        "apiserver": [f"{server['addresses'][0]}:{port}" for server in servers["endpoints"]],
        "kubelet": kubectl(
            "get", "nodes", f"-o=jsonpath={{range .items[*]}}{kubelet}{{end}}"
        ).split(),
    }
    for monitor in specs(objects, "ServiceMonitor"):
        if monitor.get("namespaceSelector", {}).get("matchNames") in (["default"], ["kube-system"]):
            jobs = addresses.keys() & monitor["selector"]["matchLabels"].values()
            assert jobs, f"the cluster has no target for {monitor['selector']}"
            job = jobs.pop()
            for endpoint in monitor["endpoints"]:
                yield job, endpoint.get("path", "/metrics"), addresses[job]


def scrape_configs(objects, podling):
    kubectl = partial(podling, "kubectl")
    kubectl("create", "serviceaccount", "prometheus")
    grant = "--clusterrole=system:monitoring", "--serviceaccount=default:prometheus"
    kubectl("create", "clusterrolebinding", "prometheus", *grant)
    token = kubectl("create", "token", "prometheus").strip()
    return [
        {
            "job_name": job + path,
            "scheme": "https",
            "metrics_path": path,
            "authorization": {"credentials": token},
            "tls_config": {"ca_file": str(Layout(podling.root).certificate("ca"))},
            "static_configs": [{"targets": targets, "labels": {"job": job, "metrics_path": path}}],
        }
        for job, path, targets in scrapes(objects, kubectl)
    ]


@contextmanager
def prometheus(objects, podling, directory):
    """Run Prometheus, and yield a function that returns the labels of a query's results."""
    groups = [group for spec in specs(objects, "PrometheusRule") for group in spec["groups"]]
    rules = {"groups": [group | {"interval": "5s"} for group in groups]}
    (directory / "rules.yml").write_text(yaml.safe_dump(rules))
    config = {
        "global": {"scrape_interval": "5s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": scrape_configs(objects, podling),
    }
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
    address = f"127.0.0.1:{free_ports(1)[0]}"

    def query(text):
        url = f"http://{address}/api/v1/query?query={quote(text)}"
        answer = json.loads(fetch_directly(url, timeout=60))
        return [result["metric"] for result in answer["data"]["result"]]

    flags = "--config.file=prometheus.yml", "--storage.tsdb.path=data"
    command = ["prometheus", *flags, f"--web.listen-address={address}"]
    with subprocess.Popen(command, cwd=directory, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert any("Server is ready" in line for line in process.stderr)
            yield query
        finally:
            process.kill()


@pytest.mark.timeout(600)
@pytest.mark.parametrize("load", [manifests, chart])
def test_no_alert_is_even_pending_until_a_node_dies(podling, tmp_path, load):
    objects = load()
    podling("up")
    with prometheus(objects, podling, tmp_path) as query:

        def wait_for(text):
            eventually(lambda: bool(query(text)), 180, lambda: text)

        run_workload(partial(podling, "kubectl"), tmp_path)
        wait_for("min(count_over_time(up[5m])) >= 8")
        wait_for("apiserver_request:availability30d > 0.99")
        assert query("up == 0") == []
        assert {alert["alertname"] for alert in query("ALERTS")} == {"Watchdog"}
        podling("chaos", "kill", "node-2")
        wait_for('count(ALERTS{alertname="KubeletInstanceUnreachable"}) == 1')
