"""Which statuses say that an operator could not do its work."""

import pytest

from podling.tools.explore.observing import signals
from tests.podling.tools.explore.observations import created, site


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
        ({"status": {"url": "http://redis-failover", "note": "cannot fail"}}, None),
        ({"spec": {"policy": "OnFailure"}}, None),
    ],
)
def test_a_status_raises_an_alarm_by_its_structure(content, complaint):
    expected = {f"Site has {complaint}"} if complaint else set()
    ((key, values),) = created(site(**content)).now.items()
    assert {each.text for each in signals.of(key, values) if each.is_alarm} == expected
