"""`preview()` reports what a block does to the test's own cluster."""

import json

import pytest

from podling.kube.objects.errors import ApiError
from tests.e2e.simulated_objects import config_map, pod, template, workload

pytestmark = pytest.mark.e2e

AT_ONCE = 0.01
"""No operator runs here, so it is enough that the controllers are idle."""
IMAGE = "spec.template.spec.containers[app].image"


def with_image(obj, image="example.invalid/app:2"):
    obj["spec"].get("template", obj)["spec"]["containers"][0]["image"] = image
    return obj


def summary(report):
    return [
        (each.action, *([field.path for field in each.fields] or [each.reason]))
        for each in report.pods
    ]


def reported(cluster, before, *after):
    cluster.apply(*before)
    with cluster.preview(AT_ONCE) as report:
        cluster.apply(*after)
    return report


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_a_new_image_replaces_the_pod(podling_api, kind):
    podling_api.apply(workload(kind))
    with podling_api.preview(AT_ONCE) as report:
        [old] = podling_api.get_all("pods")
        podling_api.apply(with_image(workload(kind)))

    assert summary(report) == [("replaced", IMAGE)]
    [replaced], [changed] = report.interrupted, report.objects
    assert (replaced.name, replaced.workload.kind) == (old["metadata"]["name"], kind)
    assert (changed.action, changed.fields) == ("changed", replaced.fields)
    assert f'because {IMAGE}: "example.invalid/app" -> "example.invalid/app:2"' in str(report)
    assert not report.warnings


@pytest.mark.release
def test_the_same_objects_again_change_nothing(podling_api):
    report = reported(podling_api, [workload("Deployment")], workload("Deployment"))
    assert str(report) == "Objects: no change. Pods: no change."


@pytest.mark.release
@pytest.mark.parametrize(("replicas", "action"), [(1, "deleted"), (3, "added")])
def test_scaling_and_replacing_have_a_cause_each(podling_api, replicas, action):
    changed = with_image(workload("StatefulSet", replicas=replicas))
    report = reported(podling_api, [workload("StatefulSet", replicas=2)], changed)
    assert set(summary(report)) == {("replaced", IMAGE), (action, "spec.replicas")}
    assert report.pods[-1].name == f"web-{max(replicas, 2) - 1}"


@pytest.mark.ci
def test_a_rollout_that_is_stuck_still_fails_the_assertion(podling_api):
    huge = workload("Deployment", replicas=3)
    huge["spec"]["template"]["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "999"}}
    report = reported(podling_api, [workload("Deployment", replicas=3)], huge)
    assert [each.action for each in report.interrupted] == ["replaced"] * 3
    assert "1 pod cannot be scheduled: 0/1 nodes are available" in report.warnings[0]
    assert "3 pods counted as replaced" in report.warnings[1]


@pytest.mark.release
def test_a_partition_keeps_pods_and_says_so(podling_api):
    spec = {"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 2}}}
    before = [workload("StatefulSet", **spec)]
    report = reported(podling_api, before, with_image(workload("StatefulSet", **spec)))
    assert [each.name for each in report.pods] == ["web-2"]
    assert report.warnings == [
        "StatefulSet default/web: 2 pods not replaced, although the template differs, because "
        "spec.updateStrategy.rollingUpdate.partition is 2"
    ]


@pytest.mark.release
def test_resuming_names_the_change_that_was_made_during_the_pause(podling_api):
    podling_api.apply(workload("Deployment"))
    podling_api.clock.wait_until_idle()
    paused = with_image(workload("Deployment", paused=True))
    report = reported(podling_api, [paused], with_image(workload("Deployment")))
    assert summary(report) == [("replaced", IMAGE)]


@pytest.mark.release
def test_a_bare_pod_is_restarted_or_returns_under_its_name(podling_api):
    report = reported(podling_api, [with_image(pod(), "app:1")], with_image(pod()))
    assert summary(report) == [("restarted", "spec.containers[app].image")]

    with podling_api.preview(AT_ONCE) as report:
        podling_api.delete("pod/web")
        podling_api.clock.wait_until_idle()
        podling_api.apply(with_image(pod()))
    assert summary(report) == [("replaced", "the Pod is deleted and created again")]


@pytest.mark.release
def test_a_job_that_is_run_again_interrupts_a_pod_only_if_that_is_running(podling_api):
    def again(image):
        with podling_api.preview(AT_ONCE) as report:
            podling_api.delete("job/web")
            podling_api.pods.run()
            podling_api.apply(with_image(workload("Job", "Never"), image))
        assert [each.action for each in report.objects] == ["recreated"]
        return summary(report)

    podling_api.apply(workload("Job", "Never"))
    assert again("second") == [("added", IMAGE)]
    assert again("third") == [("replaced", IMAGE)]


@pytest.mark.release
def test_only_a_change_of_a_key_that_a_pod_uses_is_a_warning(podling_api):
    user = pod()
    source = {"configMapKeyRef": {"name": "look", "key": "used"}}
    user["spec"]["containers"][0]["env"] = [{"name": "A", "valueFrom": source}]

    def look(**data):
        return config_map(name="look") | {"data": data}

    assert not reported(podling_api, [look(used="1"), user], look(used="1", other="2")).warnings
    assert reported(podling_api, [], look(used="2")).warnings == [
        "Pod default/web: 1 pod not replaced, although ConfigMap default/look changes"
    ]


@pytest.mark.release
def test_pods_that_cannot_be_created_or_started_are_warnings(podling_api):
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "one"}}
    needy = template("Always", volumes=[{"name": "v", "secret": {"secretName": "absent"}}])
    added = workload("Deployment", replicas=2, template=needy)
    report = reported(podling_api, [quota | {"spec": {"hard": {"pods": "1"}}}], added)
    missing, refused = report.warnings
    assert missing == "Deployment default/web: 1 pod cannot start without Secret default/absent"
    assert refused.startswith("Deployment default/web: ")
    assert "exceeded quota" in refused


@pytest.mark.ci
def test_a_secret_shows_its_changed_keys_but_no_value(podling_api):
    def secret(value):
        metadata = {"name": "db", "annotations": {"copy": value}}
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": metadata,
            "stringData": {"p": value},
        }

    report = reported(podling_api, [secret("zzq")], secret("qqz"))
    assert {each.path for each in report.objects[0].fields} == {
        "data.p",
        "metadata.annotations.copy",
    }
    for text in str(report), repr(vars(report)), json.dumps(report.to_json()):
        assert not [each for each in ("zzq", "qqz", "enpx", "cXF6") if each in text]


@pytest.mark.ci
async def test_a_namespace_reports_only_on_itself_and_only_afterwards(podling_api):
    with podling_api.namespace() as namespace, namespace.preview(AT_ONCE) as report:
        podling_api.apply(config_map(name="elsewhere"))
        namespace.apply(config_map(name="here"))
        with pytest.raises(AttributeError, match="only after the `with` block"):
            assert not report.interrupted
    assert [each.object.name for each in report.objects] == ["here"]


@pytest.mark.release
def test_secrets_that_were_refused_or_are_in_another_namespace_are_hidden(podling_api):
    path = "/api/v1/namespaces/kube-system/secrets"
    stored = {"metadata": {"name": "far"}, "stringData": {"a": "stored-value"}}
    podling_api.api.request("POST", path, stored)
    podling_api.apply(config_map(name="look"))
    with podling_api.preview(AT_ONCE, namespace="default") as report:
        with pytest.raises(ApiError):
            podling_api.api.request("POST", path, {"stringData": {"a": "refused-value", "b": 1}})
        podling_api.apply(config_map(name="look") | {"data": {"a": "stored-value, refused-value"}})
    assert report.objects[0].fields[0].new == "(hidden), (hidden)"
