"""Which statuses say that an operator could not do its work."""

import pytest

from podling.explore.trying import complaints
from tests.podling.explore.observations import created, site


def condition(name, status):
    return {"conditions": [{"type": name, "status": status}]}


@pytest.mark.parametrize(
    ("content", "complaint"),
    [
        ({"status": {"phase": "Failed"}}, "status.phase: Failed"),
        ({"status": {"error": "no disk"}}, "status.error: no disk"),
        ({"status": condition("Failed", "True")}, "status.conditions[Failed].status: True"),
        ({"status": condition("Failed", "False")}, None),
        ({"status": {"error": "", "failures": 3, "phase": "Running"}}, None),
        ({"spec": {"policy": "OnFailure"}}, None),
    ],
)
def test_a_status_complains_by_a_value_or_by_a_name(content, complaint):
    expected = {f"Site default/shop has {complaint}"} if complaint else set()
    assert complaints.in_statuses(created(site(**content))) == expected
