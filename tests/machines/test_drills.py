"""`podling deploy` and `podling chaos drill` on machines, as an ordinary user."""

import json
import re
import shlex

import pytest

from tests.machines.lan import USER, until

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("lan", [USER], indirect=True),
]

SERVER = """
import os, signal
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
signal.signal(signal.SIGTERM, signal.{})
ThreadingHTTPServer(("", int(os.environ["PORT"])), SimpleHTTPRequestHandler).serve_forever()
"""


def deploy(machine, handler="default_int_handler"):
    """Return the URLs of the Service and of the Ingress."""
    machine(
        f"""mkdir -p shop; echo web: python3 app.py >shop/Procfile
        printf %s {shlex.quote(SERVER.format(handler))} >shop/app.py"""
    )
    return re.findall(r"http://\S+", machine("podling deploy shop --scale web=3"))


def patch(machine, **pod_spec):
    change = shlex.quote(json.dumps({"spec": {"template": {"spec": pod_spec}}}))
    machine(f"podling kubectl -n shop patch deployment/web -p {change}")
    machine("podling kubectl -n shop rollout status deployment/web")
    until(machine, "! podling kubectl -n shop get pods | grep Terminating")


def drill(machine, url, *only):
    options = " ".join(f"--only {each}" for each in only)
    done = machine.run(f"podling chaos drill -n shop --url {url} {options} -o json 2>log", 600)
    report = json.loads(done.stdout)
    assert report["status"] == done.returncode
    results = {each["id"].partition(":")[2]: each["result"] for each in report["drills"]}
    return report, results


def causes(report):
    return [each["cause"] for each in report["findings"]]


def test_a_deployed_application_passes_on_three_machines(lan):
    first, second, _ = lan.cluster("both", "both")
    _, url = deploy(first)
    report, results = drill(second, url)
    assert results.pop("cut-node") == "skipped"
    assert set(results.values()) == {"passed"}, report
    assert report["status"] == 0
    second.wait_until_well()
    assert "SchedulingDisabled" not in first("podling kubectl get nodes")


def test_the_flaws_of_pods_on_another_machine_are_found(lan):
    first, second = lan.cluster("node")
    url, _ = deploy(first)
    assert "this cluster has: vm1" in second.run(f"podling chaos drill -n shop --url {url}").stdout

    hasty = [{"name": "web", "lifecycle": None}]
    patch(first, nodeSelector={"kubernetes.io/hostname": "node-vm2"}, containers=hasty)
    report, results = drill(first, url, "rollout", "crash", "kill-node")
    assert results == {"rollout": "failed", "crash": "skipped", "kill-node": "skipped"}, report
    assert "no-prestop" in causes(report)
    assert "unknown" not in causes(report), json.dumps(report["findings"])
    assert all("drain node-vm2" in each["reason"] for each in report["notJudged"])

    deploy(first, handler="SIG_IGN")
    patch(
        first, nodeSelector={"kubernetes.io/hostname": "node-vm2"}, terminationGracePeriodSeconds=9
    )
    report, _ = drill(first, url, "evict")
    assert causes(report) == ["sigterm-ignored"], report


def test_a_machine_that_is_still_alone_skips_the_drills_of_nodes(lan):
    (machine,) = lan.cluster()
    url, _ = deploy(machine)
    report, results = drill(machine, url, "rollout", "crash", "*-node")
    skipped = {"kill-node": "skipped", "cut-node": "skipped"}
    assert results == {"rollout": "passed", "crash": "passed", **skipped}, report
