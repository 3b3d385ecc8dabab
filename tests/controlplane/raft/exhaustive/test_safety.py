"""Raft is safe in every state within the bounds, and the check finds each classic mistake."""

import pytest

from tests.controlplane.raft.exhaustive.bounds import LARGE, SMALL
from tests.controlplane.raft.exhaustive.mistakes import MISTAKES
from tests.controlplane.raft.exhaustive.search import Search, Violation


@pytest.mark.ci
@pytest.mark.parametrize(
    "bounds",
    [
        *(pytest.param(each, id=name) for name, each in SMALL.items()),
        *(pytest.param(each, id=name, marks=pytest.mark.release) for name, each in LARGE.items()),
    ],
)
def test_no_order_of_events_violates_safety(bounds):
    search = Search(bounds)
    print(search.check(), "states")  # noqa: T201 - `pytest -rP` shows it
    assert not search.idle_events()


@pytest.mark.ci_root
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_found_within_the_small_bounds(name, monkeypatch):
    MISTAKES[name].plant(monkeypatch)
    with pytest.raises(Violation):
        Search(SMALL[MISTAKES[name].bounds]).run()


def test_a_violation_comes_with_its_shortest_trace(monkeypatch):
    MISTAKES["a member votes twice"].plant(monkeypatch)
    with pytest.raises(Violation, match=r"^election safety") as caught:
        Search(SMALL["late votes"]).check()
    # Each of two candidates campaigns, is heard, and hears the answer.
    assert str(caught.value).splitlines()[-1].startswith("  6. member 2 receives")
