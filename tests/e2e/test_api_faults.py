"""Fault rules and role suggestions with real replicas and real clients."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from podling.cluster.admin_client import AdminClient
from podling.cluster.layout import Layout
from podling.kube.objects.errors import ApiError
from podling.testing.cluster import TestCluster
from podling.testing.handle import ClusterHandle, KubectlError
from tests.e2e.shell import Shell
from tests.e2e.test_operators import GREETING, controller_runtime, kopf
from tests.e2e.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

USER = "system:serviceaccount:default:default"
MAPS = "/api/v1/namespaces/default/configmaps"


def status_of(api: AdminClient) -> int:
    try:
        api.request("GET", MAPS)
    except ApiError as error:
        return error.code
    return 200


@pytest.mark.podling(fresh=True, replicas=3, nodes=1)
def test_three_replicas_obey_and_count_together(podling_cluster: TestCluster) -> None:
    layout: Layout = podling_cluster.launcher.layout
    podling, entries = Shell(layout.root), podling_cluster.launcher.load().replicas
    replicas = [AdminClient(each.api_url, podling_cluster.api.tls) for each in entries]
    mine = {"user_agent": "podling", "verb": "list", "resource": "configmaps"}
    with podling_cluster.faults.fail(429, nth=2, times=3, **mine) as rule:
        assert [status_of(each) for each in replicas * 2] == [200, 429, 429, 429, 200, 200]
    assert rule.fired == 3

    with podling_cluster.faults.fail(500, **mine) as rule:
        podling("chaos", "restart", "replica-2")
        eventually(
            lambda: (
                rule.fired == 0
                and "ok"
                in podling("kubectl", "get", "--raw=/readyz", f"--server={replicas[1].url}")
            ),
            60,
            str,
        )
        assert status_of(replicas[1]) == 500

    assert "fail code=503" in podling("chaos", "api", "add", "fail", "--code=503", "--for=1h")
    assert "ServiceUnavailable" in podling("kubectl", "get", "pods", fails=True)
    podling_cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "spared"}})
    podling_cluster.wait_until_quiet(2, timeout=60)
    assert not podling.status()["problems"]
    (listed,) = json.loads(podling("chaos", "api", "list", "-o", "json"))
    assert (listed["fired"], listed["active"]) == (1, True)
    assert "fired 1 time" in podling("chaos", "api", "remove", listed["id"])
    assert "no fault rule" in podling("chaos", "api", "remove", listed["id"], fails=True)

    def audited() -> str:
        return "".join(layout.audit_log(each.name).read_text() for each in entries)

    eventually(lambda: f"{listed['id']} fail code=503" in audited(), 30, audited)

    podling_cluster.kubectl(
        "create", "clusterrolebinding", "wide", "--clusterrole=edit", f"--user={USER}"
    )
    reads = [
        (f"--as={USER}", f"--server={replica.url}", "get", resource)
        for replica, resource in zip(replicas, ("pods", "secrets", "deployments"), strict=True)
    ]
    for read in reads:
        podling_cluster.kubectl(*read)
    suggested = podling("rbac", "suggest", USER).split("\n")
    manifest = "\n".join(line for line in suggested if not line.startswith("warning: "))
    podling_cluster.kubectl("apply", "-f", "-", stdin=manifest)
    podling_cluster.delete("clusterrolebinding/wide")
    for read in reads:
        podling_cluster.kubectl(*read)


def test_client_go_reports_a_lost_response_and_repeats_a_429(podling_api: ClusterHandle) -> None:
    with podling_api.faults.lose_response(name="a") as rule:
        with pytest.raises(KubectlError, match="Timeout: request did not complete"):
            podling_api.kubectl("create", "configmap", "a")
    assert (rule.fired, podling_api.get("configmap/a")["metadata"]["name"]) == (1, "a")
    with podling_api.faults.fail(429, verb="create", times=1) as rule:
        podling_api.kubectl("create", "configmap", "b")
    assert rule.fired == 1


@pytest.mark.parametrize(
    "command", [kopf, pytest.param(controller_runtime, marks=pytest.mark.foreign("operator"))]
)
def test_an_operator_recovers_from_each_fault(
    podling_api: ClusterHandle, command: Callable[[str], list[str]]
) -> None:
    def greet(name: str) -> None:
        podling_api.apply(GREETING.replace("NAME", name))

    def answered(name: str) -> None:
        podling_api.wait_for(
            "greeting/a", lambda obj: name in obj.get("status", {}).get("answer", ""), timeout=50
        )

    podling_api.apply(Path(__file__).with_name("greetings.yaml"))
    faults, once = podling_api.faults, {"resource": "greetings", "times": 1}
    rules = [
        lambda: faults.lose_response(resource="greetings/status", times=1),
        lambda: faults.fail(409, resource="greetings/status", times=1),
        lambda: faults.drop_watch(**once),
        lambda: faults.expire(**once),
        lambda: faults.stale(lag=0.3, resource="greetings"),
    ]
    with subprocess.Popen(command("default"), env=podling_api.kubectl_environment()) as operator:
        try:
            for number, set_rule in enumerate(rules):
                with set_rule() as rule:
                    greet(f"guest-{number}")
                    rule.wait_until_fired(timeout=50)
                    answered(f"guest-{number}")
        finally:
            operator.kill()
