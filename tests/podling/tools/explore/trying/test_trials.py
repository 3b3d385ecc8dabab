"""Bugs that need no fault: each flaw of `flawed_operator.py` gets its finding or its remark."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from podling.kube import kinds
from podling.tools.explore.reporting import formats
from tests.podling.tools.explore.variants import EXAMPLE, declare, failure_of

OPERATOR = [sys.executable, str(Path(__file__).with_name("flawed_operator.py"))]
ENVIRONMENT = {"PYTHONPATH": str(EXAMPLE)}
ACCOUNT = "default/site-operator"
HOST = "2:change:spec.host=*"
ROUTE = "ConfigMap gateway/default.failover"


@pytest.fixture
def sample(podling_api, tmp_path):
    """Its name has an English word for trouble, which must not excuse anything."""
    declare(podling_api, "spec", "image")
    site = yaml.safe_load((EXAMPLE / "site.yaml").read_text())
    site["metadata"]["name"] = "failover"
    site["spec"]["image"] = "web:1"
    (file := tmp_path / "site.yaml").write_text(yaml.safe_dump(site))
    resources = ["sites", "sites/status", "configmaps", "pods", "secrets", "clusterrolebindings"]
    rules = [{"apiGroups": ["*"], "resources": resources, "verbs": ["*"]}]
    role = {"metadata": {"name": "sites"}, "rules": rules}
    podling_api.api.request("POST", kinds.CLUSTER_ROLE.path(), role)
    binding = podling_api.get("clusterrolebinding/site-operator")
    podling_api.delete("clusterrolebinding/site-operator")
    binding["roleRef"]["name"] = "sites"
    podling_api.apply(binding | {"metadata": {"name": "sites"}})
    return file


@pytest.fixture
def judge(podling_explore, sample, tmp_path, request, monkeypatch):
    monkeypatch.setattr(request.config.option, "podling_timeline", str(tmp_path))

    def run(flaws, *only, **options):
        only = [each if each[0].isdigit() else f"1:trial:{each}" for each in only]
        usual = {"sample": sample, "settle": 1, "patience": 3, "timeout": 20, "only": only}
        usual |= {"env": ENVIRONMENT, "service_account": ACCOUNT}
        return podling_explore([*OPERATOR, *flaws.split()], **usual | options)

    return run


def headlines(text):
    return re.findall(r"(?m)^Finding \d+: (.*)", text)


@pytest.mark.ci_root
def test_a_correct_operator_passes_every_trial(judge):
    report = judge("", "*", upgrade_from=shlex.join(OPERATOR), require_all=True, patience=10)
    assert len({each.trial.partition(":")[0] for each in report.passed}) == 12


@pytest.mark.release
def test_each_of_many_flaws_gets_one_finding(judge):
    flaws = "leak last-words overwrite one-name long-label no-sidecars waits"
    trials = "delete delete-namespace labels second long-name sidecar bad-change"
    text = failure_of(judge, flaws, *trials.split())
    assert set(headlines(text)) == {
        f"{ROUTE} is left over",
        "the deletion of Namespace explore-other never ends",
        "the operator removes another writer's label or annotation each time it is added",
        "a second object fails without reporting an error",
        "`create pods` was refused with status 422, and no status or Event says so",
        "the cluster never comes to rest",
        "the object stays stuck after a bad change is undone",
    }, text


@pytest.mark.release
def test_a_flaw_is_found_although_the_operator_reads_for_longer_than_the_settle_time(judge):
    (headline,) = headlines(failure_of(judge, "slow overwrite", "labels"))
    assert headline.startswith("the operator removes another writer's label")


@pytest.mark.release
@pytest.mark.parametrize(
    ("flaws", "only", "headline"),
    [
        ("once", ["*-child:*", HOST], f"{ROUTE} is not created again after its deletion"),
        ("no-update", ["edit-child:Config*"], f"data.host of {ROUTE} is not restored"),
        ("no-update", [HOST], f'{ROUTE}: data.host is "shop.example.com"'),
        ("no-namespace", ["namesake"], "a second object fails without reporting an error"),
        ("takes-binding", ["namesake"], "a second object takes over a child of the first"),
        ("scans needed-read", ["create"], "the operator lacks a right to list nodes"),
        ("option-needs-right", [HOST], "the operator lacks a right to create namespaces"),
        ("option-loops", [HOST], "the cluster never comes to rest"),
        ("immutable", [HOST], "`patch configmaps` was refused with status 422, and no status"),
    ],
)
def test_one_cause_is_one_finding(judge, flaws, only, headline):
    text = failure_of(judge, flaws, *only)
    assert [each[: len(headline)] for each in headlines(text)] == [headline], text


@pytest.mark.release
@pytest.mark.parametrize(
    ("old", "new", "headline"),
    [
        ("", "new-password", "the upgrade loses Secret default/failover"),
        ("no-namespace", "", "the upgrade does not end like a new install"),
    ],
)
def test_an_upgrade_keeps_the_data_and_ends_like_a_new_install(judge, old, new, headline):
    text = failure_of(judge, new, "upgrade", upgrade_from=[*OPERATOR, old])
    assert headlines(text) == [headline], text


@pytest.mark.release
def test_an_old_operator_that_does_not_start_fails_the_exploration(judge):
    text = failure_of(judge, "", "create", "upgrade", upgrade_from="false")
    assert "Could not judge: in 1:trial:upgrade, the old operator does not work" in text


@pytest.mark.release
def test_what_may_be_by_design_is_a_remark(judge):
    report = judge("blind no-effect", "delete-child:Pod*", HOST)
    assert formats.as_json(report)["remarks"] == [
        {
            "title": "These are restored only at the next reconcile",
            "items": ["Pod default/failover"],
        },
        {"title": "These fields have no effect on any object", "items": ["spec.host"]},
    ]


@pytest.mark.release
def test_written_steps_get_trials_on_request_and_commands_that_show_them(
    judge, sample, podling_api
):
    options = {"sample": None, "steps": [f"kubectl create -f {sample}"]}
    assert "only with --trials" in failure_of(judge, "leak", "delete", **options)
    text = failure_of(judge, "leak", "delete", trials=True, **options)
    create, delete, get = text.partition("By hand:")[2].splitlines()[:3]

    def run(command):
        return subprocess.check_output(command, shell=True, env=podling_api.environment())

    with podling_api.operator([*OPERATOR, "leak"], env=ENVIRONMENT, service_account=ACCOUNT):
        run(create)
        podling_api.wait_for("site/failover", lambda site: site["status"])
        run(delete)
        podling_api.wait_for_deletion("site/failover")
        assert b"shop.example.com" in run(get)


@pytest.mark.release
def test_a_trial_that_is_skipped_is_not_judged(judge):
    options = {"skip": ["*:delete"], "require_all": True, "upgrade_from": "false"}
    text = failure_of(judge, "leak", "create", "delete", **options)
    assert "--require-all was given, and 1 of 2 were not judged" in text
    assert re.search(r"--only leaves out \d+ trials and all other schedules\.", text)
    assert "Warning: --upgrade-from has no effect" in text
    assert text.endswith("Not judged: 1 because --skip leaves it out.")


@pytest.mark.release
def test_namesakes_may_share_a_binding(judge):
    assert judge("shares-binding", "namesake").passed


@pytest.mark.release
def test_a_right_that_the_work_does_not_need_is_a_remark(judge):
    (refused,) = judge("scans optional-read", "create").remarks.values()
    assert refused == {f"`list {e}` was refused with status 403" for e in ("namespaces", "nodes")}


@pytest.mark.release
def test_further_trials_of_a_kind_wait_until_each_fault_has_had_a_turn(judge):
    report = judge("", "delete-child:[CP]*", "1:error:create:secrets*", parallel=1)
    assert [each.fault for each in report.passed] == ["trial", "error", "trial"]


@pytest.mark.release
def test_the_trials_run_even_if_a_later_step_never_comes_to_rest(judge):
    text = failure_of(judge, "leak option-loops", "delete", "1:restart:step", timeout=8)
    assert set(headlines(text)) == {"the cluster never comes to rest", f"{ROUTE} is left over"}
