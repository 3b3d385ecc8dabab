"""Each flaw of examples/flawed-shop gets its own finding, and the correct shop gets none."""

import json
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.e2e.shell import PODLING

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.podling(fresh=True, replicas=1, nodes=3),
]

SHOP = Path(__file__).parents[2] / "examples/flawed-shop"
URL = "http://web:8080/"
FLAWS = {
    "no-prestop": ("rollout", "after its SIGTERM, while it was still an endpoint"),
    "cut-off-by-sigterm": ("rollout", "cut off by web-"),
    "sigterm-ignored": ("rollout", "after its SIGTERM, and was killed"),
    "ready-too-soon": ("rollout", "after it had become Ready"),
    "one-replica": ("evict", "It has only one replica"),
    "recreate": ("rollout", "stopped all old pods"),
    "one-node": ("kill-node", "All its replicas were on node-1"),
    "no-budget": ("evict", "No disruption budget"),
    "budget-blocks": ("drain", "The disruption budget web needs 2 healthy pods"),
    "no-reconnect": ("statefulset/database:crash", "after statefulset/database had come back"),
    "signal-swallowed": ("rollout", "runs under a shell"),
    "keeps-connections": ("rollout", "went on serving kept connections"),
    "sidecar-stops-first": ("rollout", "after its container cache had stopped"),
}
IN_THE_PROGRAM = {"cut-off-by-sigterm", "sigterm-ignored", "no-reconnect", "keeps-connections"}
"""The other flaws are in the manifests, and so get a patch."""


def install(cluster, variant):
    cluster.kubectl("apply", "-k", str(SHOP / variant))
    cluster.kubectl("rollout", "status", "deployments,statefulsets", "--timeout=80s")


def assert_patch_helps(cluster, finding, **options):
    assert finding.patch
    for line in finding.patch.splitlines():
        subprocess.run([PODLING, *shlex.split(line)[1:]], check=True)
    cluster.kubectl("rollout", "status", finding.workload, "--timeout=80s")
    report = cluster.chaos.drill(**options)
    assert report, str(report)


@pytest.mark.release
def test_a_correct_application_passes_all_drills(podling_cluster):
    install(podling_cluster, "correct")
    report = podling_cluster.chaos.drill(url=URL)
    assert report, str(report)
    assert [each.result for each in report.drills] == ["passed"] * 7
    # The proxy has not hidden the lost nodes.
    assert all(each.failed for each in report.drills if each.id.endswith("-node"))
    assert not podling_cluster.chaos.list()


@pytest.mark.ci_root(only=["cut-off-by-sigterm"])
@pytest.mark.parametrize("flaw", FLAWS)
def test_a_flaw_gets_its_own_finding(podling_cluster, tmp_path, flaw):
    drill, words = FLAWS[flaw]
    install(podling_cluster, flaw)
    report = podling_cluster.chaos.drill(url=URL, only=drill, recovery=12, timelines=tmp_path)
    assert [(f.cause, f.workload) for f in report.findings] == [(flaw, "deployment/web")], str(
        report
    )
    assert words in str(report)
    (finding,) = report.findings
    assert finding.remedy
    assert bool(finding.patch) == (flaw not in IN_THE_PROGRAM)
    if finding.patch:
        assert_patch_helps(podling_cluster, finding, url=URL, only=drill, timelines=tmp_path)


@pytest.mark.release
def test_the_patch_for_a_rollout_without_room_helps(podling_cluster, tmp_path):
    install(podling_cluster, "correct")
    podling_cluster.kubectl("create", "quota", "tight", "--hard=pods=2")
    podling_cluster.kubectl("wait", "quota/tight", "--for=jsonpath={.status.used.pods}=2")
    options = {"check": "curl -fsS $WEB_SERVICE_HOST:8080", "only": "rollout"}
    (finding,) = podling_cluster.chaos.drill(timeout=5, timelines=tmp_path, **options).findings
    assert_patch_helps(podling_cluster, finding, **options)


@pytest.mark.release
def test_the_patch_for_a_short_grace_period_helps(podling_cluster, tmp_path):
    install(podling_cluster, "correct")
    slow_exit = "import runpy, time; runpy.run_path('/shop/web.py'); time.sleep(5)"
    container = {"name": "web", "command": ["python", "-c", slow_exit]}
    pods = {"terminationGracePeriodSeconds": 7, "containers": [container]}
    patch = json.dumps({"spec": {"template": {"spec": pods}}})
    podling_cluster.kubectl("patch", "deployment/web", "-p", patch)
    options = {"url": URL, "only": "evict", "timelines": tmp_path}
    (finding,) = podling_cluster.chaos.drill(**options).findings
    assert_patch_helps(podling_cluster, finding, **options)


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("redis-server"), reason="the example needs Redis")
def test_the_patch_for_two_pods_on_one_volume_helps(no_registry, podling_cluster, tmp_path):
    podling_cluster.kubectl("apply", "-f", str(SHOP.with_name("lossy-redis.yaml")))
    redis = "redis-cli -e -h $REDIS_SERVICE_HOST"
    options = {"write": f"{redis} sadd all {{n}}", "read": f"{redis} smembers all", "recovery": 8}
    options |= {"only": "rollout", "ignore": "recreate", "timelines": tmp_path}
    (finding,) = podling_cluster.chaos.drill(**options).findings
    assert_patch_helps(podling_cluster, finding, **options)


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("curl"), reason="the example's commands need curl")
def test_values_in_an_empty_dir_outlast_a_crash_but_not_the_pod(podling_cluster, tmp_path):
    install(podling_cluster, "lost-data")
    report = podling_cluster.chaos.drill(
        file=SHOP / "lost-data/drill.yaml", recovery=15, timelines=tmp_path
    )
    assert [each.result for each in report.drills] == ["passed", "failed"], str(report)
    (finding,) = report.findings
    assert finding.cause == "lost-data"
    assert 0 < len(finding.lost) < report.values
    (storage,) = finding.storage
    assert "database-0/database mounts no claim; outside claims it wrote /data/values" in storage


@pytest.mark.release
def test_a_low_rate_finds_cut_requests_or_says_that_it_cannot(podling_cluster, tmp_path):
    install(podling_cluster, "cut-off-by-sigterm")
    podling_cluster.kubectl("set", "env", "deployment/web", "WORK_SECONDS=0.3")
    podling_cluster.kubectl("rollout", "status", "deployment/web", "--timeout=80s")
    report = podling_cluster.chaos.drill(url=URL, only="rollout", rate="5/s", timelines=tmp_path)
    assert "cut-off-by-sigterm" in str(report) or "no request was in flight" in str(report)


@pytest.mark.release
def test_a_finding_quotes_the_event_of_a_failed_hook(podling_cluster, tmp_path):
    install(podling_cluster, "no-prestop")
    container = {"name": "web", "lifecycle": {"preStop": {"exec": {"command": ["/missing"]}}}}
    patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}})
    podling_cluster.kubectl("patch", "deployment/web", "-p", patch)
    report = podling_cluster.chaos.drill(url=URL, only="rollout", timelines=tmp_path)
    assert "FailedPreStopHook" in report.findings[0].events[0], str(report)


@pytest.mark.release
def test_neither_an_ignored_cause_nor_a_failed_timeline_fails_a_run(podling_cluster, tmp_path):
    install(podling_cluster, "no-prestop")
    assert "--ignore takes one of" in podling_cluster.chaos.drill(url=URL, ignore="stuck").error
    file = tmp_path / "file"
    file.touch()
    report = podling_cluster.chaos.drill(
        url=URL, only="rollout", ignore="no-prestop", timelines=file
    )
    assert report, str(report)
    assert "; ignored: no-prestop" in str(report)
    assert report.timeline_error


@pytest.mark.release
def test_the_user_s_own_fault_is_not_blamed_on_the_application(podling_cluster):
    podling_cluster.chaos.cut("node-1", "node-2")
    report = podling_cluster.chaos.drill(url=URL)
    assert report.status == 2
    assert "node-1 and node-2; end it with: podling chaos heal" in report.error
