"""The grantor's side of leases: renews any term that it has not refused."""

import re
from pathlib import Path
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.files import durable_files
from podling.node import lease_files
from podling.operate.leases.interfaces import Silence

FOLDER: Final = ".refused-leases.1"
TERM: Final = re.compile(r"[\w-]{1,64}", re.ASCII)
REMEMBERED: Final = 4096


class Grantor:
    """Implements `Grants`. Each refusal is an empty file that has the name of its term."""

    def __init__(self, volumes: Path) -> None:
        self._folder = volumes / FOLDER
        self._refused = {each.name for each in self._folder.glob("*")}
        self._began = lease_files.now()
        self._granted: dict[str, float] = {}

    def grant(self, term: str) -> bool:
        """Return whether a term is renewed. Raises ValueError if it is malformed."""
        if checked(term) in self._refused:
            return False
        self._granted.pop(term, None)
        self._granted[term] = lease_files.now()
        if len(self._granted) > REMEMBERED:  # No silence may seem longer than it is.
            self._began = self._granted.pop(next(iter(self._granted)))
        return True

    def silence(self, term: str) -> Silence:
        since = self._granted.get(term, self._began)
        return Silence(lease_files.now() - since, term in self._granted)

    async def refuse(self, term: str) -> None:
        self._refused.add(checked(term))
        await in_own_thread(self._write, term)

    def _write(self, term: str) -> None:
        durable_files.make_folder(self._folder, 0o700)
        (self._folder / term).touch()
        durable_files.sync_folder(self._folder)


def checked(term: str) -> str:
    if not TERM.fullmatch(term):
        raise ValueError("a lease's term must have 1 to 64 letters, digits, hyphens or underscores")
    return term
