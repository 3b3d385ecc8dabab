from podling.kube.kinds import CONTROLLER_REVISION, POD_TEMPLATE
from tests.controlplane.apiserver.strategies.trying import refusals, update_refusals


def test_a_pod_template_is_checked_as_those_of_workloads() -> None:
    assert refusals(POD_TEMPLATE, {"template.spec.dnsPolicy": "Any"})[0].startswith(
        'template.spec.dnsPolicy: Unsupported value: "Any"'
    )


def test_the_data_of_a_revision_is_there_and_never_changes() -> None:
    assert refusals(CONTROLLER_REVISION, {"data": None}) == [
        "data: Required value: data is mandatory"
    ]
    assert update_refusals(
        CONTROLLER_REVISION, {"data": {"a": 1}, "revision": 2}, {"data": {}}
    ) == ['data: Invalid value: {"a":1}: field is immutable']
