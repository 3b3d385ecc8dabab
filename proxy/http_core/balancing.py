"""Chooses the endpoint of each request, and ejects those that fail. Pure; times are in seconds."""

import hashlib
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from podling.aiokit.timing import backoff
from podling.proxy.http_core.table import Backend, Ejection, Protocol, Retry, ServicePort

Address = tuple[str, int]

AVOID_SECONDS = 5.0
"""Seconds for which an endpoint that could not be reached is the last choice."""
FREE_RETRIES = 10.0
"""The retries a second that a Service port gets on top of its budget."""
RETRIES_SAVED = 20.0


class Endpoints(NamedTuple):
    """The addresses behind a Service port, and the protocol that the port declares."""

    addresses: tuple[Address, ...] = ()
    protocol: Protocol | None = None
    are_stopping: bool = False
    """Whether none is ready, so that the addresses are those of terminating pods."""


def weighted(backends: Sequence[Backend], fraction: float) -> Backend | None:
    """Return the backend whose share covers `fraction` of [0, 1); None if none has a weight."""
    point = fraction * sum(backend.weight for backend in backends)
    for backend in backends:
        point -= backend.weight
        if point < 0:
            return backend
    return None


def affinity_token(endpoint: Address) -> bytes:
    """Return the cookie value for an endpoint, which is the same on every node."""
    return (
        hashlib.blake2b(f"{endpoint[0]}:{endpoint[1]}".encode(), digest_size=8).hexdigest().encode()
    )


@dataclass(slots=True)
class _Health:
    failures: int = 0
    ejections: int = 0
    pause: float = 0.0
    """The length of the current ejection; 0 if the endpoint is not ejected."""
    ejected_until: float = 0.0
    on_trial: bool = False
    avoided_until: float = 0.0


class Balancer:
    """Balances the requests to one Service port over its endpoints, in turn."""

    def __init__(self, endpoints: Endpoints) -> None:
        self.endpoints = endpoints
        self._next = 0
        self._unhealthy: dict[Address, _Health] = {}
        self._retries = RETRIES_SAVED
        self._refilled = 0.0

    def update(self, endpoints: Endpoints) -> None:
        self.endpoints = endpoints
        for gone in self._unhealthy.keys() - endpoints.addresses:
            del self._unhealthy[gone]

    def pick(
        self,
        now: float,
        without: Collection[Address] = (),
        token: bytes | None = None,
        among: Sequence[Address] | None = None,
    ) -> Address | None:
        """Return the next endpoint, or the one of an affinity `token`; None if none is left."""
        candidates = self.endpoints.addresses if among is None else among
        if without or self._unhealthy:
            candidates = self._healthiest([one for one in candidates if one not in without], now)
        if not candidates:
            return None
        chosen = token and next((one for one in candidates if affinity_token(one) == token), None)
        if not chosen:
            chosen = candidates[self._next % len(candidates)]
            # If a second choice moved the turn on, the next first choice could be the same again.
            self._next += not without
        if (health := self._unhealthy.get(chosen)) and health.pause:
            health.ejected_until = now + health.pause  # The others wait for this trial.
            health.on_trial = True
        return chosen

    def succeeded(self, endpoint: Address) -> None:
        if self._unhealthy:
            self._unhealthy.pop(endpoint, None)

    def failed(self, endpoint: Address, now: float, policy: Ejection | None) -> bool:
        """Count a failure, and return whether that has ejected an endpoint that was in use."""
        if policy is None or endpoint not in self.endpoints.addresses:
            return False
        health = self._unhealthy.setdefault(endpoint, _Health())
        health.failures += 1
        if health.failures < policy.failures or (health.pause and not health.on_trial):
            return False
        first, health.on_trial = not health.pause, False
        health.ejections += 1
        health.pause = backoff.delay(policy.seconds, policy.seconds_max, health.ejections)
        health.ejected_until = now + health.pause
        return first

    def ejected(self) -> list[Address]:
        """Return the endpoints that get no requests but trials."""
        return [endpoint for endpoint, health in self._unhealthy.items() if health.pause]

    def unreachable(self, endpoint: Address, now: float) -> None:
        if endpoint in self.endpoints.addresses:
            self._unhealthy.setdefault(endpoint, _Health()).avoided_until = now + AVOID_SECONDS

    def earn_retry(self, policy: Retry) -> None:
        """Add one request's share to the retry budget."""
        self._retries = min(self._retries + policy.budget, RETRIES_SAVED)

    def take_retry(self, now: float) -> bool:
        """Take one retry from the budget, and return whether there was one."""
        self._retries = min(self._retries + (now - self._refilled) * FREE_RETRIES, RETRIES_SAVED)
        self._refilled = now
        if self._retries < 1:
            return False
        self._retries -= 1
        return True

    def _healthiest(self, candidates: list[Address], now: float) -> list[Address]:
        healthy = _Health()
        rated = [(one, self._unhealthy.get(one, healthy)) for one in candidates]
        allowed = [(one, health) for one, health in rated if health.ejected_until <= now]
        reachable = [one for one, health in allowed if health.avoided_until <= now]
        return reachable or [one for one, _ in allowed]


class Balancers:
    """The balancers of all Service ports that requests have gone to."""

    def __init__(self, resolve: Callable[[ServicePort], Endpoints]) -> None:
        self._resolve = resolve
        self._current: dict[ServicePort, Balancer] = {}
        self._by_service: dict[str, dict[ServicePort, Balancer]] = {}

    def get(self, target: ServicePort) -> Balancer:
        balancer = self._current.get(target)
        if balancer is None:
            ports = self._by_service.setdefault(target.service, {})
            balancer = self._current[target] = ports.setdefault(target, Balancer(Endpoints()))
            balancer.update(self._resolve(target))
        return balancer

    def ejected(self) -> Iterator[tuple[str, str]]:
        """Yield the Service and the IP address of each ejected endpoint."""
        for service, ports in self._by_service.items():
            for balancer in ports.values():
                yield from ((service, address) for address, _ in balancer.ejected())

    def changed(self, service: str, *, exists: bool = True) -> None:
        """Resolve a Service's ports again when they are next needed, and keep what is known."""
        for target in self._by_service.get(service, ()):
            self._current.pop(target, None)
        if not exists:
            self._by_service.pop(service, None)
