"""Concludes from the cluster's own calls why an authority could not validate a host. Pure.

The cluster does not see itself as the internet does: behind NAT it may be unable to call its public
address, and a router may forward port 80 to another. So the authority has the last word.
"""

import enum
from collections.abc import Mapping
from typing import NamedTuple

from podling.proxy.acme.wishes import Problem


class Answer(enum.Enum):
    """The result of asking one address for a challenge at port 80."""

    RIGHT = enum.auto()
    WRONG = enum.auto()
    NONE = enum.auto()
    AT_HIGH_PORT = enum.auto()
    """The right answer came only from the port that an ordinary user gets in place of 80."""


class Obstacle(NamedTuple):
    problem: Problem
    is_plain: bool
    """Whether an order would nearly certainly fail."""


class View(NamedTuple):
    """What the cluster sees of one host."""

    host: str
    public: Mapping[str, Answer]
    """The addresses of its name."""
    own: Mapping[str, Answer]
    """The addresses at which the cluster serves Ingresses."""

    @property
    def is_everywhere(self) -> bool:
        """Whether every machine answers the challenge."""
        return bool(self.own) and set(self.own.values()) <= {Answer.RIGHT, Answer.AT_HIGH_PORT}


def find(view: View, low_ports: str, *, is_reachable: bool) -> Obstacle | None:
    """The command `low_ports` lets users open port 80. `is_reachable` means from outside."""
    host = view.host
    failing = sorted(each for each, answer in view.public.items() if answer is not Answer.RIGHT)
    machines = ", ".join(sorted(view.own)) if is_reachable and view.own else "the cluster"
    point = (
        f"Point the A record of {host} at {machines}, or at a router that forwards port 80 there."
    )
    if not view.public:
        return Obstacle(Problem(f"{host} has no IPv4 address in DNS.", point), is_plain=True)
    if not failing:
        return None
    address = next((each for each in failing if each in view.own), failing[0])
    is_own, answer = address in view.own, view.public[address]
    if answer is Answer.WRONG:
        cause = f"{host} leads to {address}, where another server answers at port 80."
        stop = f"Stop the other program that has port 80 of {address}."
        return Obstacle(Problem(cause, stop if is_own else point), is_plain=True)
    if not is_reachable:
        cause = f"{host} leads to {address}, but this cluster answers only to its own machine."
        remedy = "Forward port 80 to it, or create a cluster with `podling up --advertise ADDRESS`."
        return Obstacle(Problem(cause, remedy), is_plain=False)
    if answer is Answer.AT_HIGH_PORT or (not is_own and Answer.AT_HIGH_PORT in view.own.values()):
        cause = f"{host} leads to {address}, but the cluster may not open port 80, and has 10080."
        remedy = f"Allow it on each machine: {low_ports} && podling down && podling up"
        return Obstacle(Problem(cause, remedy), is_plain=is_own)
    if is_own:
        cause = f"{host} leads to the cluster at {address}, but port 80 is closed there."
        return Obstacle(Problem(cause, f"Open port 80 in the firewall of {address}."), True)
    cause = f"{host} leads to {address}, where the cluster does not answer at port 80."
    remedy = f"{point} Open that port in every firewall."
    # If no machine answers at its own address, the cause is not a missing way back through NAT.
    return Obstacle(Problem(cause, remedy), Answer.RIGHT not in view.own.values())
