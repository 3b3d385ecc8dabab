"""Tests on a whole simulated cluster without faults, in which an hour takes a second."""

import inspect
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.user import User
from podling.tools.simulate.cluster.world import World, WorldConfig

CALM = WorldConfig(replicas=1, nodes=1, max_nodes=1, heartbeat=3600)


def simulated(**changes: Any) -> Callable[[Callable[..., Awaitable[None]]], Callable[..., None]]:
    """Decorates a test whose first parameter is a `User`; `changes` are to CALM."""

    def decorate(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
        def run(**arguments: Any) -> None:
            World(replace(CALM, **changes)).run(lambda user: test(user, **arguments))

        _, *parameters = inspect.signature(test).parameters.values()
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
        return run

    return decorate


def events(user: User, prefix: str, reason: str) -> list[Object]:
    """The Events with that reason about the objects whose names begin with `prefix`."""
    return [one for one in user.state.of(kinds.EVENT, prefix) if one["reason"] == reason]
