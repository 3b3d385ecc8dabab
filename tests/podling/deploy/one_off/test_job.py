"""The Job that `podling project run` creates, and how the state of its pod is reported."""

import copy

import pytest

from podling.deploy.model import Claim, Port, Service
from podling.deploy.one_off import job
from podling.deploy.settings import Recipe
from podling.node.images import packed_names
from podling.node.runtime.cri import container_process
from tests.podling.deploy import made_projects

CODE = packed_names.name("shop", "sha256:" + 64 * "0")


def workload(**fields):
    service = Service("db", command=["serve"], **fields)
    objects = made_projects.objects(service, images={"/shop": CODE})
    return next(each for each in objects if each["kind"] in ("Deployment", "Job"))


def template(source, *command):
    return job.manifest(source, command, 10, is_terminal=False)["spec"]["template"]


@pytest.mark.parametrize(
    ("fields", "command", "args"),
    [
        ({"image": "postgres"}, None, ["a", "$$(X)"]),
        ({"image": "postgres", "entrypoint": ["enter"]}, ["enter"], ["a", "$$(X)"]),
        ({"build": "/shop", "entrypoint": ["enter"], "is_job": True}, ["a", "$$(X)"], None),
    ],
)
def test_a_one_off_command_keeps_the_entrypoint_of_an_image_but_not_that_of_packed_code(
    fields, command, args
):
    [container] = template(workload(**fields), "a", "$(X)")["spec"]["containers"]
    assert (container.get("command"), container.get("args")) == (command, args)


@pytest.mark.parametrize("claims", [[], [Claim("data", "/data", is_written=True)]])
def test_a_one_off_pod_has_the_service_s_settings_but_not_its_labels_ports_or_probes(claims):
    source = workload(
        image="postgres",
        ports=[Port(80, is_published=True)],
        claims=claims,
        recipe=Recipe(files=[{"B": "2"}], literals={"A": "1"}),
        user="7",
        resources={"limits": {"memory": "1Gi"}},
    )
    source["spec"]["template"]["metadata"]["annotations"] = {"podling.io/first-request": "80"}
    before = copy.deepcopy(source)
    made, original = template(source, "psql"), before["spec"]["template"]["spec"]
    assert source == before
    assert made["metadata"] == {
        "labels": {"podling.io/one-off": "db"},
        "annotations": {container_process.AWAIT_ATTACH: "true"},
    }
    assert made["spec"].get("volumes") == original.get("volumes")
    assert not made["spec"].keys() & {"affinity", "topologySpreadConstraints"}
    [container] = made["spec"]["containers"]
    for field in ("image", "env", "envFrom", "securityContext", "resources", "volumeMounts"):
        assert container.get(field) == original["containers"][0].get(field)
    assert not container.keys() & {"ports", "lifecycle", "readinessProbe", "startupProbe"}


def test_a_one_off_job_is_never_retried_and_expires_if_its_client_disappears():
    spec = job.manifest(workload(image="a"), ["b"], 9.5, is_terminal=True)["spec"]
    pod = spec.pop("template")["spec"]
    assert spec == {"backoffLimit": 0, "activeDeadlineSeconds": 40, "ttlSecondsAfterFinished": 60}
    assert pod["restartPolicy"] == "Never" and pod["shareProcessNamespace"]
    assert all(pod["containers"][0][each] for each in ("stdin", "stdinOnce", "tty"))


def in_state(**state):
    return {"status": {"containerStatuses": [{"state": state}]}}


def event(version, kind):
    return {"metadata": {"resourceVersion": str(version)}, "type": kind, "message": "event"}


UNPLACED = {"type": "PodScheduled", "status": "False", "message": "no room"}


@pytest.mark.parametrize(
    ("pod", "events", "why"),
    [
        ({}, [], ""),
        ({}, [event(10, "Warning"), event(9, "Normal")], "event"),
        (
            in_state(waiting={"reason": "ContainerCreating"}),
            [event(9, "Warning"), event(10, "Normal")],
            "",
        ),
        (in_state(waiting={"reason": "ErrImagePull", "message": "no image"}), [], "no image"),
        ({"status": {"conditions": [UNPLACED]}}, [], "no room"),
    ],
)
def test_the_start_error_of_a_one_off_pod_comes_from_its_status_or_its_latest_event(
    pod, events, why
):
    assert job.start_error(pod, events) == why


@pytest.mark.parametrize(
    ("code", "reason", "message", "status", "remark"),
    [
        (3, "Error", "", 3, ""),
        (137, "OOMKilled", "", 137, "memory"),
        (128, "StartError", "executable file not found in $PATH", 127, "not found"),
        (128, "StartError", "no such file or directory", 127, "no such file"),
        (128, "StartError", "permission denied", 126, "permission denied"),
    ],
)
def test_a_one_off_command_that_cannot_start_exits_with_126_or_127_as_in_a_shell(
    code, reason, message, status, remark
):
    found = job.outcome(
        in_state(terminated={"exitCode": code, "reason": reason, "message": message})
    )
    assert found[0] == status and remark in found[1] and bool(remark) == bool(found[1])
    assert job.outcome(in_state(running={})) is None
