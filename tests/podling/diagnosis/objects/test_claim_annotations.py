"""Claims whose annotation for the longest pause has no effect."""

import pytest

from podling.kube.objects.own_volumes import MAX_PAUSE
from tests.podling.diagnosis.cluster_picture import diagnosed, made


@pytest.mark.parametrize(("text", "count"), [("5s", 0), ("5", 1), ("-1s", 1), ("", 1)])
def test_a_pause_that_is_no_duration_is_a_finding(text, count):
    claim = made("PersistentVolumeClaim", "data", spec={})
    claim["metadata"]["annotations"] = {MAX_PAUSE: text}
    assert [each.cause for each in diagnosed(claim).findings] == ["max-pause"] * count
