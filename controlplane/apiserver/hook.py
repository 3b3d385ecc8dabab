"""A place in the API server at which a control for tests can take part. Pure."""

from typing import Generic, TypeVar

T = TypeVar("T")


class Hook(Generic[T]):
    """Connects one part of the server, which reads it, with one control, which fills it.

    Both receive it through their constructors. It is empty while the control has nothing to do, so
    that a request then pays only for the check. `control_hooks` lists all hooks.
    """

    def __init__(self) -> None:
        self.attached: T | None = None

    def attach(self, control: T) -> None:
        """Put `control` in place of whatever was attached."""
        self.attached = control

    def detach(self) -> None:
        self.attached = None
