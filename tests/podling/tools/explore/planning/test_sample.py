"""Explorations from a sample, and the values that they try."""

import json
import shutil
import subprocess
import sys

import pytest
import yaml

from podling.kube import kinds
from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.states import Difference, Place, State
from podling.tools.explore.planning import spec_changes
from podling.tools.explore.planning.sample import Sample
from podling.tools.explore.planning.spec_changes import Change
from podling.tools.explore.scenario import Scenario
from podling.tools.explore.trying.transitions import is_old_default
from tests.e2e.shell import PODLING
from tests.podling.tools.explore.variants import EXAMPLE, declare, failure_of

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
        ("ports", {"additionalProperties": TEXT}, {}, ['={"changed":"changed"}']),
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
        ("pauseReconciliation", {"type": "boolean"}, None, []),
        ("ttlSecondsAfterFinished", {"type": "integer"}, None, []),
        ("throttle", {"type": "boolean"}, None, ["=true"]),
        ("region", TEXT | {"description": "It cannot be\nchanged."}, "a", []),
        ("key", TEXT, "MTIzNA==", ['="b3RoZXItYnl0ZXM="']),
    ],
)
def test_each_field_gets_a_value_that_fits_it(name, schema, value, expected):
    changes = spec_changes.of(struct(**{name: schema}), {} if value is None else {name: value})
    assert set(map(str, changes)) == {f"spec.{name}{each}" for each in expected}
    assert [Change.parse(str(each)) for each in changes] == changes


def test_a_kind_without_a_spec_has_its_top_fields_changed():
    obj = {"kind": "Note", "metadata": {"name": "a"}, "text": "a"}
    changes = spec_changes.of_object(struct(text=TEXT, data=MAP, status=MAP), obj)
    assert changes == [Change.parse('text="a-changed"'), Change.parse('data={"changed":"changed"}')]


def test_upgrades_and_larger_volumes_are_not_taken_back():
    one_way = ['spec.version="2"', 'spec.disk.size="2Gi"', "spec.storageGB=2"]
    others = ["spec.size=2", 'spec.limits.memory="2Gi"', 'spec.storageClass="b"']
    assert [each for each in one_way + others if Change.parse(each).is_one_way] == one_way


@pytest.mark.ci
def test_a_change_keeps_the_defaults_of_others_and_removes_what_it_no_longer_has(podling_api):
    field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec"
    patch = [{"op": "add", "path": f"{field}/x-kubernetes-preserve-unknown-fields", "value": True}]
    path = kinds.CUSTOM_RESOURCE_DEFINITION.path("", "sites.example.podling.dev")
    podling_api.api.request("PATCH", path, patch, content_type="application/json-patch+json")
    sample = Sample.read(podling_api, Scenario(["operator"], [], sample=EXAMPLE / "site.yaml"))
    larger = Change.parse("spec.size=2").apply_to(sample.obj)
    sample.write_step(sample.obj, larger, [])(podling_api)
    podling_api.patch("site/shop", {"spec": {"port": 80}})
    sample.write_step(larger, sample.obj, [])(podling_api)
    assert podling_api.get("site/shop")["spec"] == {"host": "shop.example.com", "port": 80}


@pytest.mark.release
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


@pytest.mark.release
def test_an_operator_that_follows_changes_passes_them_and_faults_in_the_made_steps(explore):
    only = ['2:change:spec.host="b"', "2:change:spec.host=7", "3:outage:step", "4:restart:step"]
    report = explore(UPDATING.replace("DATA", "site.spec"), [], **SAMPLE | {"only": only})
    assert len(report.passed) == 3
    assert [each[:26] for each in report.skipped.values()] == ["the API refuses the change"]


@pytest.mark.release
def test_what_stays_after_changing_back_is_found(explore):
    data = 'site.spec | ({"moved": "yes"} if "changed" in site.spec["host"] else {})'
    text = failure_of(explore, UPDATING.replace("DATA", data), [], **SAMPLE)
    assert text.startswith('Finding 1: ConfigMap gateway/default.shop: data.moved is "yes"\n')
    assert "After changing it back" in text


@pytest.mark.release
def test_a_change_that_the_operator_refuses_in_its_status_is_not_judged(explore):
    program = """
        def refusing(site):
            reconcile(site)
            is_same = sites.request("GET", f"{sites.ROUTES}/default.shop")["data"] == site.spec
            site.set_status(lastError=None if is_same else "the host is immutable")

        sites.run(refusing)
        """
    setup = [lambda cluster: declare(cluster, "status", "lastError")]
    text = failure_of(explore, program, [], setup=setup, **SAMPLE)
    assert text.endswith("Not judged: 1 because the operator refuses the change.")


@pytest.mark.release
def test_an_operator_may_keep_what_it_has_while_it_waits_for_a_name_that_we_made_up(explore):
    program = """
        def waiting(site):
            if site.is_deleted or "changed" not in site.spec["host"]:
                reconcile(site)

        sites.run(waiting)
        """
    assert "Not judged: 1 because the operator seems to wait" in failure_of(
        explore, program, [], **SAMPLE
    )


@pytest.mark.release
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


@pytest.mark.release
def test_an_operator_may_follow_a_default_that_it_has_derived_from_the_old_spec(explore):
    def allow_alias(cluster):
        declare(cluster, "spec", "alias")

    program = """
        def defaulting(site):
            site.spec.setdefault("alias", "www." + site.spec["host"])
            path = f"/apis/{sites.API_VERSION}/namespaces/default/sites/shop"
            sites.request("PATCH", path, {"spec": {"alias": site.spec["alias"]}})
            site.create_route()
            sites.request("PATCH", f"{sites.ROUTES}/default.shop", {"data": site.spec})

        sites.run(defaulting)
        """
    options = SAMPLE | {"only": ["*:change:spec.host=*"], "setup": [allow_alias]}
    assert "1 because the changed spec has kept a default" in failure_of(
        explore, program, [], **options
    )


def test_a_default_that_a_creation_lacks_excuses_only_a_change_in_its_own_section():
    place = Place(Key("Site", "", "default", "shop"), ("spec", "probe", "timeout"))
    source = State({place.key: {place.path: 10}}, {}, set())
    kept = Difference(place, "different", None, 10)
    assert is_old_default(kept, source, Change.parse("spec.probe.period=2"))
    assert not is_old_default(kept, source, Change.parse("spec.disk.size=2"))


def read(cluster, tmp_path, **content):
    obj = yaml.safe_load((EXAMPLE / "site.yaml").read_text()) | content
    (file := tmp_path / "site.json").write_text(json.dumps(obj))
    return Sample.read(cluster, Scenario(["operator"], sample=file))


@pytest.mark.ci
@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"host": "a", "hozt": "b"}, "spec.hozt"),
        ({"host": 7}, "spec.host"),
        ([1], "spec"),
        ({}, "host"),
    ],
)
def test_an_invalid_sample_is_refused_before_anything_runs(podling_api, tmp_path, spec, words):
    with pytest.raises(ExploreError, match=f"is not valid: .*{words}"):
        read(podling_api, tmp_path, spec=spec)


@pytest.mark.ci
def test_an_exported_sample_is_taken_and_its_cron_schedule_is_postponed(podling_api, tmp_path):
    metadata = {"name": "a", "resourceVersion": "7", "uid": "b"}
    sample = read(podling_api, tmp_path, metadata=metadata, spec={"host": "*/1 * * * *"})
    assert sample.obj["metadata"] == {"name": "a", "namespace": "default"}
    assert sample.obj["spec"] == {"host": "0 0 29 2 *"}
    assert sample.notes
