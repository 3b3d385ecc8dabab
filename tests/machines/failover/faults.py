"""The faults of the sweep. Each lasts for a `with` block, and hits `victim`."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import NamedTuple

from podling.node.runtime.shim import process_table
from tests.machines.lan import Lan, Machine


class Aim(NamedTuple):
    lan: Lan
    victim: Machine
    others: Sequence[Machine]
    start: Callable[[Machine], None]
    """Does what a machine does by itself when its power is back."""


class Fault(NamedTuple):
    inject: Callable[[Aim], AbstractContextManager[object]]
    takes_machine: bool = False
    """Whether the victim is lost to the others, so that the site must come back without it."""


@contextlib.contextmanager
def power_cut(aim: Aim) -> Iterator[None]:
    aim.victim.power_off()
    yield
    aim.start(aim.victim)


@contextlib.contextmanager
def cut(aim: Aim, *, links: int, ways: Sequence[str]) -> Iterator[None]:
    """Drop the packets that the victim gets (`in`) or sends (`out`) on one or both of its links."""
    chains = {"in": "INPUT -i eth0 -s", "out": "OUTPUT -o eth0 -d"}
    rules = [f"{chains[way]} {it.address} -j DROP" for way in ways for it in aim.others[:links]]
    aim.victim.root("\n".join(f"iptables -I {each}" for each in rules))
    yield
    aim.victim.root("\n".join(f"iptables -D {each}" for each in rules))


@contextlib.contextmanager
def freeze(aim: Aim) -> Iterator[None]:
    """Stop all of the machine's processes and its traffic, as a hypervisor does."""
    aim.lan.switch.root(f"ip link set {aim.victim.name} nomaster")
    stopped: set[int] = set()
    try:
        while running := {*process_table.descendants(aim.victim.pid)} - stopped:
            _signal(running, signal.SIGSTOP)
            stopped |= running
        yield
    finally:
        _signal(stopped, signal.SIGCONT)
    aim.lan.switch.root(f"ip link set {aim.victim.name} master switch")


def _signal(pids: set[int], number: int) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


@contextlib.contextmanager
def dead_agent(aim: Aim) -> Iterator[None]:
    aim.victim("podling chaos kill machine")
    yield
    aim.victim("podling chaos heal machine")


@contextlib.contextmanager
def full_disk(aim: Aim) -> Iterator[None]:
    """Shrink the machine's disk, which must be a tmpfs, to what it holds."""

    def resize(kib: int) -> int:
        words = ["mount", "-o", f"remount,size={kib}k", aim.victim.home]
        return subprocess.call(words, stderr=subprocess.DEVNULL)

    def measure() -> tuple[int, int]:
        disk = os.statvfs(aim.victim.home)
        kib = disk.f_frsize // 1024
        return disk.f_blocks * kib, (disk.f_blocks - disk.f_bfree) * kib

    size, _ = measure()
    assert any(not resize(measure()[1]) for _ in range(100))  # It fails if the data has just grown.
    yield
    assert not resize(size)


FAULTS = {
    "power-cut": Fault(power_cut, takes_machine=True),
    "freeze": Fault(freeze, takes_machine=True),
    "cut": Fault(partial(cut, links=2, ways=["in", "out"]), takes_machine=True),
    "deaf": Fault(partial(cut, links=2, ways=["in"]), takes_machine=True),
    "mute": Fault(partial(cut, links=2, ways=["out"]), takes_machine=True),
    "cut-one-link": Fault(partial(cut, links=1, ways=["in", "out"])),
    "cut-one-link-one-way": Fault(partial(cut, links=1, ways=["in"])),
    "dead-agent": Fault(dead_agent),
    "full-disk": Fault(full_disk),
}
