"""The kinds of steps in a rollout's plan, which `Rollout` executes in order. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.deploy.live import Key
from podling.kube.objects.meta import Object


@dataclass(frozen=True, slots=True)
class Put:
    obj: Object


@dataclass(frozen=True, slots=True)
class Annotate:
    """A step that copies the annotations of `obj` to the stored object, and changes
    nothing else. One whose value is None is removed.
    """

    obj: Object


@dataclass(frozen=True, slots=True)
class Patch:
    deployment: str
    operations: Sequence[Object]


@dataclass(frozen=True, slots=True)
class Delete:
    obj: Object
    waits: bool = False
    """Whether to delete in the foreground, so that the object stays until its pods are gone."""


@dataclass(frozen=True, slots=True)
class AwaitGone:
    keys: Sequence[Key]


@dataclass(frozen=True, slots=True)
class Await:
    """A step that waits until the services in `needed` are ready enough for their dependents to
    start.

    It fails as soon as any service in `started` fails.
    """

    needed: Sequence[str]
    started: Sequence[str]
    is_final: bool = False
    """Whether the services must also have stayed ready, and have replaced all of their old pods."""


@dataclass(frozen=True, slots=True)
class Pause:
    seconds: float


@dataclass(frozen=True, slots=True)
class Say:
    text: str


Step = Put | Annotate | Patch | Delete | AwaitGone | Await | Pause | Say
