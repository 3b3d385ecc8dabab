"""A refused call of the machine is answered with what an administrator can allow."""

import pytest

from podling.kube.objects.limited_reach import MACHINE_PORTS
from podling.kube.objects.project_users import CONFINED, LIMITED
from tests.podling.diagnosis.pods.pod_picture import crashing, only, owner, pod

WEB = owner()
OF_USER = {CONFINED: "always", LIMITED: "true"}
NODE = "Error: connect ECONNREFUSED 127.9.253.1:5432"


def diagnosed(log, annotations):
    broken = pod(WEB, crashing())
    broken["metadata"]["annotations"] = annotations
    return only(WEB, broken, answers={"container=main": log})


@pytest.mark.parametrize(
    ("log", "port"),
    [
        (NODE, "5432"),
        ('to server at "host.podling.internal" (10.4.253.1), port 5432 failed: refused', "5432"),
        ("Error 111 connecting to host.podling.internal:6379. Connection refused.", "6379"),
        ('urlopen("http://host.podling.internal/a")\nURLError: Connection refused', "PORT"),
    ],
)
def test_the_remedy_adds_the_port_to_those_that_are_allowed(log, port):
    found = diagnosed(log, OF_USER | {MACHINE_PORTS: "25"})
    assert found.cause == "machine-closed"
    assert found.remedy.endswith(f" {MACHINE_PORTS}=25,{port}")


@pytest.mark.parametrize(
    ("log", "annotations"),
    [
        (NODE, {LIMITED: "true"}),
        (NODE, {CONFINED: "always"}),
        (NODE, OF_USER | {MACHINE_PORTS: "5432"}),
        (NODE, OF_USER | {MACHINE_PORTS: "all"}),
        (NODE.replace("253.1", "0.7"), OF_USER),
    ],
)
def test_a_call_that_is_not_closed_is_an_ordinary_crash(log, annotations):
    assert diagnosed(log, annotations).cause == "crash"
