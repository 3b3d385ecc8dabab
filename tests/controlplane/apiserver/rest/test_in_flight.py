"""How many requests may be in flight, and whose."""

from contextlib import ExitStack

import pytest

from podling.controlplane.apiserver.rest.in_flight import InFlight, InFlightConfig
from podling.controlplane.apiserver.users import MASTERS, NODES, User
from podling.kube.objects.errors import TooManyRequests

COMPONENTS = [
    User("system:kube-scheduler"),
    User("system:node:node-1", (NODES,)),
    User("admin", (MASTERS,)),
]


def fill(stack: ExitStack, limits: InFlight, verb: str, user: User) -> int:
    """As many requests of `user` as are admitted."""
    for count in range(100):
        try:
            stack.enter_context(limits.admitted(verb, user))
        except TooManyRequests:
            return count
    raise AssertionError("there is no limit")


def test_no_user_takes_the_place_of_others() -> None:
    limits = InFlight(InFlightConfig(reads_max=5, writes_max=3))
    with ExitStack() as stack:
        assert fill(stack, limits, "create", User("greedy")) == 3
        assert fill(stack, limits, "list", User("greedy")) == 5
        assert fill(stack, limits, "create", User("other")) == 3
        assert fill(stack, limits, "create", User("third")) == 0
        for component in COMPONENTS:
            assert fill(stack, limits, "update", component) == 3
        assert (limits.reads, limits.writes) == (5, 15)
    assert (limits.reads, limits.writes) == (0, 0)
    with limits.admitted("create", User("third")):
        pass


def test_a_name_alone_makes_no_component() -> None:
    limits = InFlight(InFlightConfig(writes_max=1))
    with ExitStack() as stack:
        for name in ("a", "b"):
            fill(stack, limits, "create", User(name))
        with pytest.raises(TooManyRequests), limits.admitted("create", User("system:node:node-1")):
            pass
