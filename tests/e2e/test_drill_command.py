"""The output of `podling chaos drill`, and what it refuses to judge or to harm."""

import json
import re
import shlex
import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.e2e.shell import EXAMPLES, PODLING

pytestmark = [pytest.mark.e2e, pytest.mark.podling(replicas=1, nodes=2)]

URL = "http://web:8080/"


@pytest.fixture
def shop(podling_namespace):
    podling_namespace.kubectl("apply", "-k", str(EXAMPLES / "flawed-shop/no-prestop"))
    podling_namespace.kubectl("rollout", "status", "deployment/web", "--timeout=80s")
    yield podling_namespace
    assert not podling_namespace.cluster.chaos.list()


def drill(shop, **options):
    return shop.cluster.chaos.drill(namespace=shop.name, **options)


@pytest.mark.ci_root
def test_a_user_s_command_is_judged_through_an_ingress(shop, tmp_path):
    shop.kubectl("create", "ingress", "front", "--rule=shop.example/*=web:8080")
    shop.kubectl("wait", "ingress/front", "--for=jsonpath={.status.loadBalancer.ingress[0].ip}")
    shop.kubectl("create", "secret", "generic", "key", "--from-literal=key=open-sesame")
    command = f"kubectl -n {shop.name} set env deployment/web KEY=open-sesame"
    kept = ["chaos", "drill", "--allow-disruption", "-n", shop.name, "--url=http://shop.example/"]
    kept += ["--timelines", str(tmp_path), "-o", "json", "--command"]
    done = subprocess.run(
        [
            PODLING,
            *kept,
            command,
            "-HKey: k3y",
            "--only",
            "command",
            "--junit",
            tmp_path / "junit.xml",
        ],
        env=shop.environment(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1, done.stdout + done.stderr
    report = json.loads(done.stdout)
    finding = report["findings"][0]
    assert (finding["cause"], finding["workload"]) == ("no-prestop", "deployment/web")
    hidden = command.replace("open-sesame", "(hidden)")
    added = ["--header=Key: (hidden)", "--only", "command:1"]
    assert shlex.split(finding["repeat"]) == ["podling", *kept, hidden, *added]
    failure = ElementTree.parse(tmp_path / "junit.xml").find("testcase[@name='command:1']/failure")
    assert failure.get("message") == finding["summary"]
    page = Path(report["timeline"]).read_text()
    assert finding["summary"] in page
    assert "open-sesame" not in page + done.stdout
    assert not re.search(r"\bk3y\b", page + done.stdout)


@pytest.mark.ci_root
def test_an_ingress_that_answers_by_itself_is_not_the_application(shop):
    redirect = "--annotation=nginx.ingress.kubernetes.io/force-ssl-redirect=true"
    shop.kubectl("create", "ingress", "front", "--rule=away.example/*=web:8080", redirect)
    shop.kubectl("wait", "ingress/front", "--for=jsonpath={.status.loadBalancer.ingress[0].ip}")
    report = drill(shop, url="http://away.example/")
    assert report.status == 2
    assert "no request reached a pod" in report.error


@pytest.mark.ci_root
def test_a_check_in_a_pod_has_cluster_dns(shop):
    check = f"python -c 'import urllib.request as r; r.urlopen(\"{URL}\")'"
    report = drill(shop, check=check, in_pod="python", only="crash", request_timeout=30)
    assert report, str(report)


@pytest.mark.release
def test_an_application_that_is_failing_when_the_budget_ends_has_not_passed(shop):
    command = f"kubectl -n {shop.name} set selector service web app=none; sleep 100"
    report = drill(shop, url=URL, command=command, only="command", budget=25, recovery=4)
    assert report.status == 2
    assert "was failing when the time budget ran out" in report.error


@pytest.mark.release
def test_pods_are_deleted_if_their_restart_is_undone(shop, tmp_path):
    shop.kubectl("apply", "-f", str(Path(__file__).with_name("undo_restarts.yaml")))
    shop.kubectl("label", "deployment", "web", "undo=restarts")
    report = drill(shop, url=URL, only="rollout", timelines=tmp_path)
    assert "by deleting one pod at a time" in report.findings[0].fault, str(report)


@pytest.mark.release
def test_an_upgrade_must_not_reset_an_autoscaler_s_replicas(shop, tmp_path):
    shop.kubectl("autoscale", "deployment", "web", "--min=1", "--max=4")
    shop.kubectl("scale", "deployment", "web", "--replicas=3")
    command = f"kubectl -n {shop.name} apply -k {EXAMPLES}/flawed-shop/no-prestop"
    report = drill(shop, url=URL, command=command, only="command", timelines=tmp_path)
    assert report.findings[0].cause == "resets-replicas", str(report)


@pytest.mark.release
@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"url": "http://web:8081/"}, "has no port 8081, only 8080"),
        ({"url": "https://web:8080/"}, "requests fail without any fault: https://web:8080/"),
        ({"check": "sleep 1000", "request_timeout": 1}, "--check: it did not end in time"),
        ({"write": "true {n}", "read": "echo 1", "recovery": 2}, "--read does not print all"),
        ({"url": URL, "command": "sleep 1000", "only": "command", "timeout": 2}, "--command hangs"),
        ({"url": URL, "command": "echo no; false", "only": "command"}, "exit status 1: no"),
        ({"url": URL, "client_labels": {"app": "web"}}, "selects the client's labels"),
        ({"url": URL, "budget": 0.5}, "the time budget ran out"),
        ({"url": URL, "command": "true", "only": "command"}, "it has changed no pod"),
        ({"url": URL, "expect_status": 201}, "status 200"),
        ({"check": "true", "only": "crash"}, "no request was seen to reach a pod"),
    ],
    ids=[
        "port",
        "url",
        "check",
        "read",
        "hanging",
        "failing",
        "labels",
        "budget",
        "idle",
        "status",
        "unused",
    ],
)
def test_what_cannot_be_judged_ends_with_status_2_and_harms_no_pod(shop, options, cause):
    before = shop.kubectl("get", "pods", "-o", "name")
    report = drill(shop, **options)
    assert report.status == 2
    assert cause in report.error
    assert shop.kubectl("get", "pods", "-o", "name") == before


@pytest.mark.release
def test_an_unhealthy_application_is_not_drilled(shop):
    shop.kubectl("create", "deployment", "broken", "--image=busybox", "--", "/missing")
    report = drill(shop, url=URL, timeout=2)
    assert report.status == 2
    assert "unhealthy without a fault" in report.error
    assert "broken" in report.error


@pytest.mark.release
def test_a_rollout_that_cannot_end_is_a_finding_and_the_last_drill(shop, tmp_path):
    shop.kubectl("create", "quota", "tight", "--hard=pods=2")
    shop.kubectl("wait", "quota/tight", "--for=jsonpath={.status.used.pods}=2")
    report = drill(shop, check="true", timeout=5, timelines=tmp_path)
    assert [each.cause for each in report.findings] == ["stuck"]
    assert "exceeded quota: tight" in report.findings[0].summary
    assert {each.result for each in report.drills[1:]} == {"untried"}


@pytest.mark.ci_root
def test_nodes_with_a_pod_that_would_not_come_back_are_not_hit(shop):
    for node in ("node-1", "node-2"):
        placed = json.dumps({"spec": {"nodeName": node}})
        shop.kubectl("run", node, "--image=pause", f"--overrides={placed}")
    report = drill(shop, url=URL, only=["drain", "*-node"])
    assert report.status == 2
    assert [each.result for each in report.drills] == ["skipped"] * 3
    assert "--allow-disruption" in report.error


@pytest.mark.release
@pytest.mark.podling(replicas=1, nodes=1)
def test_one_node_is_enough_for_the_other_drills(shop):
    report = drill(shop, url=URL, only=["crash", "kill-node"])
    assert report, str(report)
    assert "deployment/web:kill-node  skipped  it needs two schedulable nodes" in str(report)


@pytest.mark.release
def test_values_that_never_reach_a_pod_are_not_judged_beside_a_url_that_does(shop, tmp_path):
    file = tmp_path / "values"
    check = "curl -fsS $WEB_SERVICE_HOST:8080"
    commands = {"write": f"echo {{n}} >> {file}", "read": f"cat {file}", "check": check}
    report = drill(shop, url=URL, only="crash", require_all=True, **commands)
    assert [each["id"] for each in report.to_json()["notJudged"]] == ["--write"], str(report)
    assert report.status == 2
    assert "Lost values" not in str(report)
