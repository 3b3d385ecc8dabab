"""The names that the always loaded part of the clock shares with the rest."""

from collections.abc import Awaitable, Callable

#: Waits until the watch cache of this process has all that the store has.
CatchUp = Callable[[float], Awaitable[object]]


def socket_name(process: str) -> str:
    return f"{process}-clock"
