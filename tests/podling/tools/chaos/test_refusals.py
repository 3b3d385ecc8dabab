"""Which errors mean that a check cannot be made, and how that is reported."""

import pytest

from podling.cluster.clients.api_client import ProbeError
from podling.kube.objects.errors import ApiError
from podling.tools.chaos import refusals

QUOTA = 'pods "a" is forbidden: exceeded quota: tight'


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        (QUOTA, True),
        ("ValidatingAdmissionPolicy 'a' with binding 'a' denied request: no", True),
        ('admission webhook "a.test" denied the request: no', True),
        ('pods "a" is forbidden: status unknown for quota: tight', False),
        ('pods "a" is forbidden: error looking up service account a/default', False),
        ("etcdserver: request timed out", False),
    ],
)
def test_only_a_lasting_answer_of_admission_is_a_refusal(message, expected):
    assert refusals.is_refusal(message) == expected


def failing(error):
    def request():
        raise error

    return request


def test_a_refusal_is_reported_once_and_other_failures_are_raised():
    found = refusals.Refusals()
    assert found.attempt(list, "a")
    assert not found.attempt(failing(ApiError(QUOTA, code=403)), "a", "b")
    assert not found.attempt(failing(AssertionError("it is not sent again")), "a")
    with pytest.raises(ProbeError):
        found.attempt(failing(ProbeError("no answer")), "a", "c")
    assert list(found.lines()) == [f"a, b, because the cluster refused an object ({QUOTA})"]


def test_a_deployment_tells_of_its_refused_pods():
    def deployment(kind, message):
        return {"status": {"conditions": [{"type": kind, "message": message}]}}

    assert refusals.of_deployment(deployment("ReplicaFailure", QUOTA)) == QUOTA
    assert refusals.of_deployment(deployment("Progressing", QUOTA)) == QUOTA
    assert refusals.of_deployment(deployment("Progressing", "it is progressing")) == ""
