"""What the agents find out about the servers, and tell each other."""

from typing import NamedTuple

import msgspec


class Build(msgspec.Struct, frozen=True):
    """What must agree between two servers that share their files' format."""

    version: int = 0
    architecture: str = ""
    collations: str = ""
    extensions: frozenset[str] = frozenset()


class Stream(msgspec.Struct, frozen=True):
    """A standby's connection, as the primary sees it."""

    flushed: int
    replayed: int
    is_awaited: bool = False


class Server(msgspec.Struct, frozen=True):
    """A running server's answer. Positions are offsets in the write-ahead log."""

    system: str
    timeline: int
    position: int
    """The end of the log that the server has written or received."""
    replayed: int = 0
    is_standby: bool = False
    is_receiving: bool = False
    awaited: str = ""
    """The setting `synchronous_standby_names`."""
    streams: dict[str, Stream] = {}
    slots: dict[str, bool] = {}
    """Whether each of our slots still has all the log that its standby needs."""
    obstacle: str = ""
    weaknesses: tuple[str, ...] = ()
    needs_restart: bool = False
    build: Build = Build()


class Control(NamedTuple):
    """What a data directory's `pg_control` says."""

    system: str
    is_shut_down: bool
    checkpoint: int


class Files(msgspec.Struct, frozen=True):
    """What a data directory shows, whether its server runs or not."""

    directory: str
    control: Control
    awaited: str = ""
    is_prepared: bool = False
    """Whether it has settings or files of ours."""
    is_standby: bool = False
    is_serving: bool = False
    """Whether its last server has said that it takes connections from other hosts."""
    port: int = 0
    obstacle: str = ""


class Source(msgspec.Struct, frozen=True):
    """All that a standby needs in order to follow its primary."""

    address: str
    port: int
    files: dict[str, bytes]
    """The configuration files, compressed, since PostgreSQL does not replicate them."""
    written_by: tuple[tuple[str, str], ...] = ()
    """Whether a stand-in or a real image has written the volume; see `WrittenVolumes`."""


class Lead(msgspec.Struct, frozen=True):
    """The message that a primary's agent keeps sending to a standby's."""

    volume: str
    generation: int
    number: int
    digest: str
    """A hash of the primary's present `Source`, or "" while it does not serve."""
    source: Source | None = None
    """Only sent if the standby has reported another digest."""
    size: int = 0
    template: str = ""
    """The UID of the ReplicaSet of a primary that serves with all its settings applied, or ""."""
    asks_server: bool = True


class Report(msgspec.Struct, frozen=True):
    """The answer to a `Lead`."""

    digest: str = ""
    is_whole: bool = False
    server: Server | None = None
    is_cordoned: bool = False
    is_leaving: bool = False
    """Whether its machine is being drained or stopped."""
    failure: str = ""
    """Why this standby will never follow, or ""."""
