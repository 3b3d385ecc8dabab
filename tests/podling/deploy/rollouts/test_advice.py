"""What a failed deploy says about an image that could not be pulled, and about missing packages."""

import pytest

from podling.deploy import own_objects
from podling.deploy.live import Live
from podling.deploy.rollouts import advice
from podling.diagnosis.findings import Finding, Subject
from podling.kube import kinds
from podling.node.images import packed_names
from tests.podling.deploy.rollouts.running_services import running
from tests.podling.diagnosis.pods.pod_picture import crashing, ended, event, only, owner, pod

PULL = 'Image "shop:1" cannot be pulled, so python runs on this node: no route'


def on_a_stand_in(code):
    one = pod(web := owner(), crashing(ended(code)))
    return only(web, one, event(one, "ImageNotPulled", PULL), answers={"/log": "no such table"})


def test_a_failed_pull_is_reported_separately_if_a_program_run_in_place_of_the_image_crashes():
    found = on_a_stand_in(1)
    assert found.evidence == ("log: no such table", PULL)
    assert advice.without_log(found, "web").evidence == ()
    assert advice.failed_pulls([found], "web") == [PULL]
    assert advice.failed_pulls([found], "other") == []


def test_a_failed_image_pull_stays_in_the_diagnosis_if_it_caused_the_crash():
    found = on_a_stand_in(127)
    assert advice.without_log(found, "web").evidence[0] == PULL
    assert advice.failed_pulls([found], "web") == []


def remedy(cause, summary, log, image=f"{packed_names.REGISTRY}/shop", *, is_compose=False):
    live = Live("shop", running())
    own_objects.container(*live.all(kinds.DEPLOYMENT))["image"] = image
    finding = Finding(cause, Subject("Deployment", "shop", "web"), summary, "Edit the manifest")
    return advice.for_folder(finding, live, [log], is_compose=is_compose).remedy


@pytest.mark.parametrize(
    "failure",
    [
        ("crash", "", "ModuleNotFoundError: No module named 'flask'"),
        ("crash", "", "Error: Cannot find module 'tsx/cjs'"),
        ("crash", "", "sh: 1: gunicorn: not found"),
        ("command", "its container exited with code 127", ""),
    ],
)
def test_a_missing_module_or_command_gets_advice_about_dependencies_and_builds(failure):
    assert "dependencies" in remedy(*failure) and "`build: COMMAND`" in remedy(*failure)
    assert "x-podling: {build: COMMAND}" in remedy(*failure, is_compose=True)
    assert "have the image install it" in remedy(*failure, "python:3", is_compose=True)


def test_other_failures_get_no_advice_about_dependencies():
    assert remedy("crash", "", "user 7: not found").startswith("Correct that")
    assert remedy("command", "exited with code 126", "").startswith("Correct the command")
