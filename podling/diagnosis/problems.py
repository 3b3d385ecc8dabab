"""Gives the sentences of `podling status` a cause and an object, by which alerts know them."""

from typing import Final, NamedTuple, Self

MACHINE: Final = "Machine"


class Trouble(NamedTuple):
    """What is wrong, and with what. It quotes nothing, and stays the same while that lasts."""

    cause: str
    kind: str = "Cluster"
    namespace: str = ""
    name: str = ""


NO_QUORUM: Final = Trouble("no-quorum")
NOT_CHECKED: Final = Trouble("not-checked")
OTHER: Final = Trouble("cluster-problem")
"""It stands for all the problems that are plain sentences."""


class Problem(str):
    """A sentence that knows its trouble. It can stand wherever a plain one does."""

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
