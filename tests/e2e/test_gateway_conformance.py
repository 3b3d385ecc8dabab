"""Gateway API's own conformance suite, for every feature that the GatewayClass says it supports."""

import os
import subprocess
from ipaddress import IPv4Network
from pathlib import Path

import pytest
import yaml

from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from tests.e2e.go_programs import go_program
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.foreign("gateway"),
    pytest.mark.skipif(os.getuid() != 0, reason="the suite calls ports 80 and 443"),
]


def run_suite(podling: Shell, channel: str, *options: str) -> str:
    """Start a cluster with the CRDs of a release channel, and return the suite's output."""
    suite, crds = go_program("gateway-conformance"), go_program("gateway-crds") / channel
    image = "registry.k8s.io/gateway-api/echo-basic"
    podling("up", "--replicas=1", "--nodes=1")
    podling("image", "map", image, "--", str(go_program("echo-basic")))
    # The suite waits for this pod too, but only the tests of UDPRoutes call it.
    podling("image", "map", "registry.k8s.io/coredns/coredns", "--", "sh", "-c", "sleep infinity")
    files = [f"--filename={file}" for file in sorted(crds.glob("gateway.networking.k8s.io_*"))]
    podling("kubectl", "apply", "--server-side", *files)
    listed = ("kubectl", "get", "gatewayclasses", "-o=jsonpath={..supportedFeatures[*].name}")
    podling("kubectl", "wait", "--for=condition=Established", "crd", "--all")
    kinds = {"BackendTLSPolicy", "GRPCRoute", "HTTPRoute", "ListenerSet", "ReferenceGrant"}
    eventually(lambda: kinds <= set(podling(*listed).split()), 30, lambda: podling(*listed))
    pool = IPv4Network(cluster_file.load(Layout(podling.root).cluster_file).load_balancer_network)
    addresses = (f"--usable-address={pool[-2]}", f"--unusable-address={pool[0] - 1}")
    done = subprocess.run(
        [suite, "-test.v", "-test.timeout=25m", "--gateway-class=podling", *addresses, *options],
        env=os.environ | {"KUBECONFIG": str(podling.root / "kubeconfig")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    (podling.root.parent / "suite.log").write_text(done.stdout)
    failed = [line.strip() for line in done.stdout.splitlines() if "--- FAIL" in line]
    assert done.returncode == 0, f"{failed}; see {podling.root.parent / 'suite.log'}"
    return done.stdout


@pytest.mark.timeout(1800)
def test_the_http_and_grpc_profiles_pass_on_the_standard_crds(
    podling: Shell, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    report = tmp_path / "report.yaml"
    run_suite(
        podling,
        "standard",
        "--conformance-profiles=GATEWAY-HTTP,GATEWAY-GRPC",
        f"--report-output={report}",
        *("--organization=podling", "--project=podling", "--version=checkout"),
        *("--url=https://podling.test", "--contact=nobody@podling.test"),
    )
    profiles = {one["name"]: one for one in yaml.safe_load(report.read_text())["profiles"]}
    with capsys.disabled():
        for name, one in profiles.items():
            print(f"\n{name}: core {one['core']['statistics']}", end="")  # noqa: T201
            print(f", extended {one['extended']['statistics']}")  # noqa: T201
    assert [one["core"]["result"] for one in profiles.values()] == ["success", "success"]
    assert profiles["GATEWAY-HTTP"]["extended"]["statistics"]["Passed"] > 30


@pytest.mark.timeout(600)
def test_retries_pass_on_the_experimental_crds(podling: Shell) -> None:
    features = "--supported-features=Gateway,HTTPRoute,HTTPRouteRetry"
    output = run_suite(podling, "experimental", features, "--run-test=HTTPRouteRetry")
    assert "--- PASS: TestConformance/HTTPRouteRetry " in output
