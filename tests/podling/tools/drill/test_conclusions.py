"""What a report accepts, what it doubts, and which commands it offers."""

import json
import shlex

import pytest

from podling.cluster.config.timings import PROFILES
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import Inspection
from podling.tools.drill.report import Outcome
from podling.tools.drill.scenario import Scenario
from podling.tools.drill.tally import Tally
from podling.tools.preview.secrecy import Secrecy
from tests.podling.tools.drill.records import WEB, life, round_of

PASSWORD = "correct-horse"
SELECTOR = {"matchLabels": {"app": "web"}}


def tally_of(**options):
    secrecy = Secrecy()
    secrecy.add([PASSWORD.encode()])
    return Tally(Scenario(check="true", namespace="shop", **options), secrecy, str, ["kubectl"])


def reported(record, *found, **options):
    tally = tally_of(**options)
    tally.count(Outcome("id"), record, list(found), PROFILES["local"])
    return tally.report.findings


def offered(record, cause, summary="", **container):
    """Return the words of each command, after those that choose the namespace."""
    spec = {"containers": [{"name": "main", **container}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": spec}
    record.controllers[WEB] = {"metadata": {}, "spec": {"selector": SELECTOR, "template": template}}
    (finding,) = reported(record, Finding(cause, WEB, summary, pod="a", container="main"))
    lines = finding.patch.splitlines()
    return [shlex.split(line.removeprefix("kubectl -n shop ")) for line in lines]


def patch(name, **spec):
    return ["patch", name, "-p", json.dumps({"spec": spec})]


@pytest.mark.parametrize(
    ("ignored", "cause", "pods", "count"),
    [
        ("one-replica", "recreate", "a", 0),
        ("one-replica", "recreate", "ab", 1),
        ("one-node", "recreate", "a", 1),
        ("no-prestop", "stale-address", "a", 0),
        ("stale-address", "no-prestop", "a", 1),
    ],
)
def test_ignoring_a_cause_accepts_only_its_special_cases(ignored, cause, pods, count):
    record = round_of("rollout", *map(life, pods))
    assert len(reported(record, Finding(cause, WEB, ""), ignore=[ignored])) == count


def test_findings_of_other_workloads_and_containers_stay_apart():
    places = (WEB, "main"), (WEB, "side"), ("deployment/db", "main"), (WEB, "main")
    found = [Finding("stuck", workload, "", container=name) for workload, name in places]
    assert len(reported(round_of("rollout", life("a")), *found)) == 3


@pytest.mark.parametrize("require_all", [False, True])
@pytest.mark.parametrize(("doubt", "result"), [("", "passed"), ("no change", "inconclusive")])
def test_a_doubtful_drill_has_not_passed(doubt, result, require_all):
    tally = tally_of(require_all=require_all)
    outcome = Outcome("b", requests=1)
    tally.report.drills = [Outcome("a", result="passed"), outcome]
    tally.end_drill(outcome, "", doubt)
    tally.close()
    assert (outcome.result, outcome.reason) == (result, doubt)
    assert bool(tally.report.error) == bool(doubt and require_all)


@pytest.mark.parametrize(("word", "count"), [("$(PASSWORD)", 1), (PASSWORD, 0)])
def test_a_patch_keeps_the_command_as_it_was_written_and_shows_no_secret(word, count):
    inside = Inspection(shells={"main": (["sh", "-c", f"serve {PASSWORD}"], ["serve", PASSWORD])})
    record = round_of("rollout", life("a", interior=inside))
    commands = offered(record, "signal-swallowed", command=["sh", "-c"], args=[f"serve {word}"])
    changed = {"name": "main", "command": ["sh", "-c", f"exec serve {word}"], "args": None}
    assert commands == [patch(WEB, template={"spec": {"containers": [changed]}})] * count


def test_only_the_budget_that_selects_the_pods_is_changed():
    record = round_of("evict", life("a"))
    record.budgets = [
        {"metadata": {"name": "a"}, "spec": {"selector": {"matchLabels": {"a": "b"}}}}
    ]
    create = ["create", "pdb", "deployment-web", "--selector=app=web", "--max-unavailable=1"]
    assert offered(record, "no-budget") == [create]
    own = {"metadata": {"name": "own"}, "spec": {"selector": SELECTOR}}
    record.budgets.append(own)
    loosen = patch("pdb/own", minAvailable=None, maxUnavailable=1)
    assert offered(record, "budget-blocks") == [loosen, patch(WEB, replicas=2)]
    record.budgets.append(own | {"metadata": {"name": "second"}})
    assert not offered(record, "budget-blocks")


@pytest.mark.parametrize(("kind", "count"), [("rollout", 1), ("evict", 0)])
@pytest.mark.parametrize(
    ("claim", "strategy"),
    [
        ("a", {"type": "Recreate", "rollingUpdate": None}),
        ("b", {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}),
    ],
)
def test_a_stuck_rollout_is_made_to_stop_a_pod_first(claim, strategy, kind, count):
    record = round_of(kind, life("a", claims={"a"}), life("b", 11, claims={claim}))
    record.lives["b"].readiness.clear()
    assert offered(record, "stuck", "Unschedulable") == [patch(WEB, strategy=strategy)] * count


def test_a_sidecar_is_moved_after_the_patches_that_look_for_it():
    found = [Finding(cause, WEB, "") for cause in ("sidecar-stops-first", "no-prestop")]
    assert reported(round_of("rollout", life("a")), *found) == found[::-1]
