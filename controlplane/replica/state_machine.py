"""The interface of the state machine that a replica replicates (Raft paper, section 2)."""

from collections.abc import Iterable, Iterator
from typing import Any, Protocol


class StateMachine(Protocol):
    """A deterministic state machine: the same commands in the same order give the same state.

    It is called from the event loop, never concurrently, and may not await. Only `load` may run in
    another thread.
    """

    @property
    def command_version(self) -> int:
        """The newest command version that this state machine understands: a constant, at least 1.

        It is announced to peers, so that no command is proposed that a member could not apply.
        """

    def apply(self, index: int, term: int, command: bytes) -> object:
        """Apply the committed `command` of the log entry (`index`, `term`), and return its result.

        The result goes to the proposer, on the replica where it was proposed. An error of the
        command itself, such as an unknown lease, is a result too. Raising an exception stops this
        replica.
        """

    def snapshot(self) -> Iterator[bytes]:
        """Return the whole current state, in chunks.

        The chunks are read lazily while later commands are applied, which must not change them.
        """

    def load(self, chunks: Iterable[bytes]) -> Any:
        """Build the state of a snapshot for `take`, without reading or changing the current state.

        That may take seconds, so it may run in another thread while commands are applied. Raises
        ValueError if the chunks are damaged or of a newer format.
        """

    def take(self, state: Any) -> None:
        """Replace the whole state with one that `load` has built.

        Raises ValueError, leaving the state unchanged, if this member cannot use it.
        """
