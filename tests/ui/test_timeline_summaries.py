import pytest

from podling.controls.activity import changes
from podling.tools.ui.views.timeline import summaries


def status(ready, reason, restarts):
    conditions = [{"type": "Initialized"}, {"type": "Ready", "status": ready, "reason": reason}]
    containers = [{"name": "web", "restartCount": restarts}]
    return {"status": {"conditions": conditions, "containerStatuses": containers}}


@pytest.mark.parametrize(
    ("new", "text"),
    [
        (status("True", "A", 0), "Ready: False → True"),
        (status("False", "B", 0), "Ready.reason: A → B"),
        (status("False", "A", 1), "status.containerStatuses[web].restartCount: 0 → 1"),
    ],
)
def test_a_condition_is_named_by_its_type_and_an_item_by_its_name(new, text):
    old = status("False", "A", 0)
    assert summaries.summary(old, new, list(changes.differences(old, new))) == text
