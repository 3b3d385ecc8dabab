"""Explorations from a sample, and the values that they try."""

import json
import shutil
import subprocess
import sys

import pytest

from podling.explore import spec_changes
from podling.explore.spec_changes import Change
from tests.e2e.shell import PODLING
from tests.podling.explore.variants import EXAMPLE, failure_of

TEXT = {"type": "string"}
MAP = {"type": "object", "additionalProperties": TEXT}
SAMPLE = {"sample": EXAMPLE / "site.yaml", "only": ["*:change:*"]}
UPDATING = """
    def updating(site):
        reconcile(site)
        if not site.is_deleted:
            sites.request("PATCH", f"{sites.ROUTES}/default.shop", {"data": DATA})

    sites.run(updating)
    """


def struct(*required, **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


@pytest.mark.parametrize(
    ("name", "schema", "value", "expected"),
    [
        ("size", {"type": "integer"}, 3, ["=4"]),
        ("size", {"type": "integer", "maximum": 3}, 3, ["=2"]),
        ("debug", {"type": "boolean", "default": True}, None, ["=false"]),
        ("mode", TEXT | {"enum": ["a", "b"]}, "b", ['="a"']),
        ("image", TEXT, "db:1.9-slim", ['="db:1.10-slim"']),
        ("wait", TEXT | {"pattern": r"^\d+s$"}, None, ['="1s"']),
        ("podLabels", MAP, {"a": "b"}, ['={"a":"b","explore.podling.io/key":"changed"}']),
        ("nodeSelector", MAP, None, ['={"kubernetes.io/os":"linux"}']),
        ("resources", {}, {"requests": {"storage": "1Gi"}}, ['.requests.storage="2Gi"']),
        ("hosts", {"type": "array"}, ["a"], ['[0]="a-changed"', '=["a","changed"]']),
        ("tls", struct("key", key=TEXT, ca=TEXT), None, ['={"key":"changed"}']),
        ("sessionAffinity", TEXT, None, ['="ClientIP"']),
        ("resources", struct(limits=MAP), {"limits": {"cpu": "1"}}, ['.limits.cpu="2"']),
        (
            "claim",
            struct(accessModes={"type": "array"}, resources=struct(requests=MAP)),
            None,
            ['.accessModes=["ReadWriteOnce"]', '.resources={"requests":{"storage":"21Gi"}}'],
        ),
        ("paused", {"type": "boolean"}, None, []),
    ],
)
def test_each_field_gets_a_value_that_fits_it(name, schema, value, expected):
    changes = spec_changes.of(struct(**{name: schema}), {} if value is None else {name: value})
    assert set(map(str, changes)) == {f"spec.{name}{each}" for each in expected}
    assert [Change.parse(str(each)) for each in changes] == changes


@pytest.mark.slow
def test_an_ignored_change_is_found_and_its_scenario_file_repeats_it(tmp_path):
    def findings(*arguments):
        command = [PODLING, "explore", "-o", "json", "--timelines=out", *arguments]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 1, done.stdout + done.stderr
        return json.loads(done.stdout)["findings"]

    shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
    (finding,) = findings(
        *("--setup=kubectl apply -f manifests.yaml", "--sample=site.yaml", "--only=*:change:*"),
        *("--service-account=default/site-operator", "--settle=1s", "--patience=2s"),
        *("--", sys.executable, "fixed.py"),
    )
    assert [each["field"] for each in finding["differences"]] == ["data.host"]
    (tmp_path / "again.yaml").write_text(finding["scenario"])
    assert findings("-f", "again.yaml")[0]["differences"] == finding["differences"]


@pytest.mark.slow
def test_an_operator_that_follows_changes_passes_them_and_faults_in_the_made_steps(explore):
    only = ['2:change:spec.host="b"', "2:change:spec.host=7", "3:outage:step", "4:restart:step"]
    report = explore(UPDATING.replace("DATA", "site.spec"), [], **SAMPLE | {"only": only})
    assert len(report.passed) == 3
    assert list(report.skipped.values()) == ["the API refuses the change"]


@pytest.mark.slow
def test_what_stays_after_changing_back_is_found(explore):
    data = 'site.spec | ({"moved": "yes"} if "changed" in site.spec["host"] else {})'
    text = failure_of(explore, UPDATING.replace("DATA", data), [], **SAMPLE)
    assert text.startswith('Finding 1: ConfigMap gateway/default.shop: data.moved is "yes"\n')
    assert "After changing it back" in text


@pytest.mark.slow
def test_a_change_that_the_operator_refuses_in_its_status_is_no_finding(explore):
    program = """
        def refusing(site):
            reconcile(site)
            is_same = sites.request("GET", f"{sites.ROUTES}/default.shop")["data"] == site.spec
            site.set_status(lastReconciled=None if is_same else "the host is immutable")

        sites.run(refusing)
        """
    assert len(explore(program, [], **SAMPLE).passed) == 1


@pytest.mark.slow
def test_a_spec_that_the_operator_has_respelled_at_its_creation_is_no_finding(explore):
    program = """
        def respelling(site):
            if not site.status:
                path = f"/apis/{sites.API_VERSION}/namespaces/default/sites/shop"
                sites.request("PATCH", path, {"spec": {"host": site.spec["host"].upper()}})
                site.set_status(secretName="none")

        sites.run(respelling)
        """
    assert len(explore(program, [], **SAMPLE).passed) == 1
