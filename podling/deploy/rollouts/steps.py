"""The steps that a plan is made of. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.deploy.live import Key
from podling.kube.objects.meta import Object


@dataclass(frozen=True, slots=True)
class Put:
    obj: Object


@dataclass(frozen=True, slots=True)
class Annotate:
    """Give the stored object the annotations of this one, and leave the rest alone."""

    obj: Object


@dataclass(frozen=True, slots=True)
class Patch:
    deployment: str
    operations: Sequence[Object]


@dataclass(frozen=True, slots=True)
class Delete:
    obj: Object
    waits: bool = False
    """Whether it is removed only after its pods, so that `AwaitGone` waits for them."""


@dataclass(frozen=True, slots=True)
class AwaitGone:
    keys: Sequence[Key]


@dataclass(frozen=True, slots=True)
class Await:
    """Wait until the services in `needed` can be used, unless one in `started` fails."""

    needed: Sequence[str]
    started: Sequence[str]
    is_final: bool = False
    """Whether they must also have lasted, and have replaced all old pods."""


@dataclass(frozen=True, slots=True)
class Pause:
    seconds: float


@dataclass(frozen=True, slots=True)
class Say:
    text: str


Step = Put | Annotate | Patch | Delete | AwaitGone | Await | Pause | Say
