"""What a node has seen of its pods' network, as its API serves it at `PATH`.

Nodes of two releases may run side by side, so readers ignore the fields that they do not know.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple, Self

PATH: Final = "/observations"
LOOKUP, REFUSED, DENIED = "lookup", "refused", "denied"
NO_SUCH_NAME, NO_ANSWER = "no such name", "no answer"
INGRESS_PROXY, CLUSTER_DNS = "the ingress proxy", "cluster DNS"
RECOVERED: Final = 3
"""So many successes in a row, through whichever nodes, end a verdict on a pod's requests."""


class Listener(NamedTuple):
    protocol: str
    port: int
    """The port that the program asked for."""
    only_localhost: bool = False
    is_reachable: bool = True
    """Without a network namespace, a pod's server on localhost also answers other pods."""


class Attempt(NamedTuple):
    """Something that a client has tried in vain.

    kind      target                                 port             reasons
    LOOKUP    the name                                                NO_SUCH_NAME or NO_ANSWER
    REFUSED   the key of a Service                   the endpoint's
    DENIED    a pod's key, an address, CLUSTER_DNS   the endpoint's   "DIRECTION POLICY" for each
    """

    kind: str
    target: str
    protocol: str = ""
    port: int = 0
    reasons: tuple[str, ...] = ()


class Failure(NamedTuple):
    attempt: Attempt
    first: float
    """The seconds since it first failed."""
    last: float


class Requests(NamedTuple):
    """What a node's HTTP proxy has seen of one pod, which may run on any node."""

    verdict: str
    """Empty unless nearly all recent requests have failed."""
    failed: float
    """The seconds since the last failure."""
    succeeded: Sequence[float] = ()
    """The seconds since each of the last RECOVERED successes."""


class Observations(NamedTuple):
    listening: Mapping[str, Sequence[Listener]]
    """By pod UID. A pod is left out if its sockets are unknown."""
    failures: Mapping[str, Sequence[Failure]]
    """By pod UID. Any other client is under its address, or is INGRESS_PROXY."""
    requests: Mapping[str, Requests] = {}
    """By pod UID."""
    host_ports: Mapping[str, Mapping[str, str]] | None = None
    """By a Service's UID and host port, why that is not served, or "" if it is. It is None if
    another node serves the host ports of this machine.
    """
    unserved: Mapping[str, str] = {}
    """By the key of a Service, why the node does not serve all of its ports."""

    def to_json(self) -> dict[str, object]:
        return {
            "listening": {
                pod: [each._asdict() for each in found] for pod, found in self.listening.items()
            },
            "failures": {
                client: [
                    each.attempt._asdict() | {"first": each.first, "last": each.last}
                    for each in found
                ]
                for client, found in self.failures.items()
            },
            "requests": {pod: each._asdict() for pod, each in self.requests.items()},
            "host_ports": self.host_ports,
            "unserved": self.unserved,
        }

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Self:
        """Raises KeyError, TypeError or AttributeError if it has another form."""
        return cls(
            {
                pod: [Listener(*(each[name] for name in Listener._fields)) for each in found]
                for pod, found in body["listening"].items()
            },
            {client: list(map(_failure, found)) for client, found in body["failures"].items()},
            {
                pod: Requests(*(each[name] for name in Requests._fields))
                for pod, each in body.get("requests", {}).items()
            },
            body.get("host_ports"),
            dict(body.get("unserved", {})),
        )


def _failure(fields: Mapping[str, Any]) -> Failure:
    attempt = Attempt(*(fields[name] for name in Attempt._fields))
    return Failure(
        attempt._replace(reasons=tuple(attempt.reasons)), fields["first"], fields["last"]
    )
