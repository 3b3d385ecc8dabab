"""Gives the sentences of `podling status` a cause and an object, by which alerts know them."""

from typing import Final, NamedTuple, Self

MACHINE: Final = "Machine"


class Trouble(NamedTuple):
    """The cause and the object of a problem, which identify an alert and contain no secret."""

    cause: str
    kind: str = "Cluster"
    namespace: str = ""
    name: str = ""


class Event(NamedTuple):
    """Something that has happened, such as a failover, and is alerted once."""

    time: float
    trouble: Trouble
    detail: str = ""


EVENT_CAUSES: Final = frozenset({"failover", "recovery", "recovered-from-copy"})
NO_QUORUM: Final = Trouble("no-quorum")
NOT_CHECKED: Final = Trouble("not-checked")
OTHER: Final = Trouble("cluster-problem")
"""It stands for all the problems that are plain sentences."""


class Problem(str):
    """A sentence of `podling status`, with the `Trouble` by which alerts identify it."""

    trouble: Trouble = OTHER

    @classmethod
    def of(cls, trouble: Trouble, text: str) -> Self:
        problem = cls(text)
        problem.trouble = trouble
        return problem

    @classmethod
    def of_machine(cls, cause: str, name: str, text: str) -> Self:
        """An empty `name` means the machine that makes the checks."""
        return cls.of(Trouble(cause, MACHINE, name=name), text)
