"""Orders the networks that new clusters try, with the least recently chosen first.

A stopped cluster holds no network, but needs the same one again, since its objects and certificates
contain addresses. So each choice is recorded as the modification time of an empty file in the
user's cache. That is only a hint: without a writable cache, the order is random.
"""

import contextlib
import os
import random
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Network
from pathlib import Path

from podling.node import user_home


def in_turn(
    networks: Sequence[IPv4Network], rng: random.Random, claimed: Mapping[IPv4Network, int] = {}
) -> Iterator[IPv4Network]:
    """Yield all networks, and move each yielded one to the end of the next call's order.

    Those that are `claimed` come after all others, in the order of the times of their claims.
    """
    times: dict[str, int] = {}
    with contextlib.suppress(OSError), os.scandir(_folder()) as notes:
        times = {note.name: note.stat().st_mtime_ns for note in notes}
    shuffled = rng.sample(networks, len(networks))
    shuffled.sort(key=lambda each: (claimed.get(each, 0), times.get(str(each.network_address), 0)))
    for network in shuffled:
        with contextlib.suppress(OSError):
            _touch(_folder() / str(network.network_address))
        yield network


def _folder() -> Path:
    return user_home.cache() / "networks"


def _touch(note: Path) -> None:
    # Not in another user's home, as under `sudo -E`.
    if next(filter(Path.exists, note.parents)).stat().st_uid == os.geteuid():
        note.parent.mkdir(parents=True, exist_ok=True)
        note.touch()
