"""`podling status` names the machines that lack CEL, and what they cannot enforce."""

from dataclasses import asdict

import pytest

from podling.cli.running import status
from podling.cluster.machines.machine_messages import Report
from podling.launcher.checks import missing_cel
from tests.controlplane.apiserver.admission.dynamic.hooks import bound, checks, policy
from tests.podling.cluster.served import machines

POLICY, BINDING = bound(policy(name="strict", validations=checks("true")))
UNENFORCED = "CEL is missing on b, so these validatingadmissionpolicies cannot be enforced"


def problems(served):
    return missing_cel.problems(served.layout, served.cluster, ["b"])


def test_only_a_policy_that_would_be_in_force_is_a_problem(served):
    served.api.call("POST", *POLICY)
    assert problems(served) == []
    served.api.call("POST", *BINDING)
    (problem,) = problems(served)
    assert problem.startswith(UNENFORCED) and ": strict. " in problem
    served.change(disable_admission_plugins="ValidatingAdmissionPolicy")
    assert problems(served) == []


def test_a_kind_that_cannot_be_listed_is_a_problem(served):
    served.front.answers[f"GET {POLICY[0]}"] = 503, b"no quorum"
    (problem,) = problems(served)
    assert "could not be checked" in problem


@pytest.mark.parametrize("lacks_cel", [False, True])
def test_status_hears_of_another_machine_without_cel(served, lacks_cel):
    served.join()
    for machine in machines():
        report = Report("1.0", lacks_cel=lacks_cel and machine.name == "b")
        served.agent(machine).answers["GET /v1/report"] = 200, asdict(report)
    for path, obj in POLICY, BINDING:
        served.api.call("POST", path, obj)
    content = status.examine(served.layout).content
    assert any(each.startswith(UNENFORCED) for each in content["problems"]) == lacks_cel
    assert any(each.startswith("CEL is missing on b,") for each in content["notes"]) == lacks_cel
