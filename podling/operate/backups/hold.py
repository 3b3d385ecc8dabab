"""What a restored cluster holds back until its user says that the restore was no rehearsal.

A rehearsal must neither add its backups to those of the real cluster, nor send the heartbeat that
says that the real one is well. The schedule waits in this record. The heartbeat needs nothing more,
because the hold is a problem in `podling status`, and any problem stops the heartbeat.
"""

import dataclasses
import json
import shlex
from typing import Literal

import msgspec

from podling.aiokit.files import durable_files
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.operate.backups.schedule import Schedule


@dataclasses.dataclass(frozen=True, slots=True)
class Hold:
    schedule: Schedule | None = None
    has_heartbeat: bool = False
    version: Literal[1] = 1

    def __bool__(self) -> bool:
        return self.schedule is not None or self.has_heartbeat

    def __str__(self) -> str:
        parts = ["the backup schedule"] * bool(self.schedule) + [
            "the heartbeat"
        ] * self.has_heartbeat
        return " and ".join(parts)


def save(layout: Layout, hold: Hold) -> None:
    if hold:
        write_private(layout.hold, json.dumps(dataclasses.asdict(hold)), durable=True)
    elif layout.hold.exists():
        layout.hold.unlink()
        durable_files.sync_folder(layout.root)


def load(layout: Layout) -> Hold:
    """A record that cannot be read still holds the heartbeat, so that somebody looks at it."""
    try:
        return msgspec.convert(json.loads(layout.hold.read_bytes()), Hold)
    except FileNotFoundError:
        return Hold()
    except OSError, ValueError:
        return Hold(has_heartbeat=True)


def release_schedule(layout: Layout) -> None:
    save(layout, dataclasses.replace(load(layout), schedule=None))


def release_heartbeat(layout: Layout) -> None:
    save(layout, dataclasses.replace(load(layout), has_heartbeat=False))


def problem(layout: Layout) -> str:
    """Return what is held and how to go on, or ""."""
    if not (hold := load(layout)):
        return ""
    command = shlex.join([*layout.program(), "after-restore"])
    return (
        f"the restore has put {hold} on hold, because it may be a rehearsal. If this cluster "
        f"replaces the original, run `{command} resume`, and otherwise `{command} drop`"
    )
