"""Scheduled backups and their retention.

The schedule is a file that records when the last backup was made, so it survives restarts. Each
backup is made by `podling backup` in a separate process.
"""

import asyncio
import contextlib
import dataclasses
import json
import logging
import shlex
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from podling.aiokit.concurrency.loop_component import LoopComponent
from podling.aiokit.files import input_files
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.launcher import supervision

log = logging.getLogger(__name__)

INTERVAL, RETRY = 5.0, 60.0
"""Seconds between checks of the schedule, and before retrying a failed backup."""
SUFFIX, ENCRYPTED_SUFFIX = ".tar.gz", ".tar.gz.enc"
_ERROR = "run/backup-error"


@dataclass(frozen=True, slots=True)
class Schedule:
    every: float
    """The interval between backups, in seconds."""
    keep: int
    folder: str
    prefix: str
    """The file name prefix of these backups. Other clusters' and machines' files are left alone."""
    last: float = 0.0
    """The time of the last backup, in seconds since the epoch."""
    passphrase_file: str = ""
    """The absolute path of the file with the passphrase; empty if backups are not encrypted."""
    volumes: bool | None = None
    """Whether the backups hold volumes. It is None if nobody has chosen, and then they do not."""
    last_good: dict[str, str] = dataclasses.field(default_factory=dict)
    """For each volume, by its claim, the name of the newest file that has it."""
    failures: list[str] = dataclasses.field(default_factory=list)
    """What the last backup lacks, and why."""
    restic: str = ""
    """The repository that takes the backups instead of `folder`, and is never pruned."""

    def encode(self) -> str:
        return json.dumps(dataclasses.asdict(self))

    def command(self) -> str:
        """Return the command line that sets up this schedule."""
        every = f"{self.every / 3600:g}h" if self.every % 3600 == 0 else f"{self.every:.10g}s"
        words = ["podling", "backup", self.folder, "--every", every, "--keep", str(self.keep)]
        if self.restic:
            words = ["podling", "backup", "--restic", self.restic, "--every", every]
        words += ["--passphrase-file", self.passphrase_file] if self.passphrase_file else []
        return shlex.join(words + ["--no-volumes"] * (self.volumes is False))

    def made(self) -> list[Path]:
        """Return the existing backup files of this schedule, oldest first."""
        stem = f"{self.prefix}-{'[0-9]' * 8}T*Z"
        suffixes = SUFFIX, ENCRYPTED_SUFFIX
        return sorted(path for each in suffixes for path in Path(self.folder).glob(stem + each))

    def next_file(self, now: float) -> Path:
        return Path(self.folder) / file_name(self.prefix, now, encrypted=bool(self.passphrase_file))

    def after(self, now: float, saved: Iterable[str], failed: Iterable[str]) -> Schedule:
        """Return the schedule after a backup that has the volumes `saved`, and lacks `failed`."""
        if self.restic:
            return dataclasses.replace(self, last=now)
        kept = set(failed) if self.volumes else self.last_good.keys()
        last_good = {name: file for name, file in self.last_good.items() if name in kept}
        last_good |= dict.fromkeys(saved, self.next_file(now).name)
        return dataclasses.replace(self, last=now, last_good=last_good)

    def prune(self) -> None:
        """Delete the oldest backups, except the last one that has a volume."""
        for path in () if self.restic else self.made()[: -self.keep]:
            if path.name not in self.last_good.values():
                path.unlink()


def file_name(prefix: str, now: float, *, encrypted: bool = False) -> str:
    suffix = ENCRYPTED_SUFFIX if encrypted else SUFFIX
    return f"{prefix}-{datetime.fromtimestamp(now, UTC):%Y%m%dT%H%M%SZ}{suffix}"


def save(layout: Layout, schedule: Schedule) -> None:
    write_private(layout.backup_schedule, schedule.encode(), durable=True)


def load(layout: Layout) -> Schedule | None:
    """Return the backup schedule, or None if there is none. Raises OSError, TypeError or
    ValueError.
    """
    path = layout.backup_schedule
    return Schedule(**json.loads(input_files.read(path))) if path.exists() else None


def is_overdue(layout: Layout, now: float) -> bool:
    """Return whether a scheduled backup is overdue, or the schedule is unreadable."""
    try:
        schedule = load(layout)
    except OSError, TypeError, ValueError:
        return True
    return schedule is not None and now > schedule.last + schedule.every + 5 * RETRY


def note_error(layout: Layout, text: str) -> None:
    """Note why the last attempt has failed, or with "", that it has not."""
    with contextlib.suppress(OSError):
        write_private(layout.root / _ERROR, text.encode(errors="replace"))


def last_error(layout: Layout) -> str:
    try:
        return (layout.root / _ERROR).read_text(errors="replace")
    except OSError:
        return ""


def failures(layout: Layout) -> list[str]:
    """Return a problem for each volume or image that the last scheduled backup lacks."""
    with contextlib.suppress(OSError, TypeError, ValueError):  # See `is_overdue`.
        if schedule := load(layout):
            return [f"in the last scheduled backup, {each}" for each in schedule.failures]
    return []


def notes(layout: Layout) -> list[str]:
    """Return how to add volumes to a schedule that lacks them, unless the user chose that."""
    with contextlib.suppress(OSError, TypeError, ValueError):
        if (schedule := load(layout)) and schedule.volumes is None:
            return [f"scheduled backups lack the volumes; to add them, run: {schedule.command()}"]
    return []


class ScheduledBackups(LoopComponent):
    """The component that starts due backups. It never touches their directory, which may be a hung
    mount.
    """

    name = "scheduled-backups"

    def __init__(self, layout: Layout, clock: WallClock) -> None:
        self._layout = layout
        self._clock = clock
        super().__init__()

    async def _run(self) -> None:
        while True:
            await asyncio.sleep(INTERVAL)
            try:
                await self._back_up_if_due()
            except (OSError, TypeError, ValueError) as error:
                log.error("the scheduled backup failed: %s", error)
                await asyncio.sleep(RETRY)

    async def _back_up_if_due(self) -> None:
        schedule = load(self._layout)
        if schedule is None or 0 <= self._clock() - schedule.last < schedule.every:
            return
        process = await asyncio.create_subprocess_exec(
            *supervision.command(self._layout, "backup", "--scheduled")
        )
        if await process.wait():
            raise OSError(f"`podling backup` ended with {process.returncode}")
