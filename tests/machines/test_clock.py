"""The clock of a cluster of several machines, which cannot be advanced."""

import pytest

from tests.machines.lan import Lan

pytestmark = pytest.mark.release


def test_an_advance_is_refused(lan: Lan) -> None:
    (first,) = lan.cluster()
    assert "made for several machines" in first.refuses("podling clock advance 1h")
