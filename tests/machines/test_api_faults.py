"""Fault rules on several machines."""

import pytest

from tests.machines.lan import Lan

pytestmark = pytest.mark.release

ADD = "podling chaos api add fail --code 503 --resource pods"


def test_faults_are_off_until_they_are_asked_for(lan: Lan) -> None:
    machines = first, second = lan.cluster("replica")
    assert "--api-faults" in first.refuses(ADD)
    for each in machines:
        each("podling up --api-faults")
    assert "warning" not in second(ADD)
    for each in machines:
        refused = first.run(f"podling kubectl get pods --server https://{each.address}:6443")
        assert "ServiceUnavailable" in refused.stdout
    assert "fired 2 time" in first("podling chaos api clear")
