"""Puts a site with PostgreSQL, Redis and uploads through seeded faults, on three machines.

    python -m tests.offline python -m tests.machines.failover.sweep FOLDER [OPTIONS]

After each fault, no acknowledged commit may be lost, and no two servers may have acknowledged
commits at once. While one machine is away, the site and a new standby must come back without a
command. While a lesser fault lasts, only the data is judged. The disks are in memory.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.machines.failover import project
from tests.machines.failover.clients import Clients
from tests.machines.failover.faults import FAULTS, Aim
from tests.machines.failover.project import Project
from tests.machines.failover.visitors import Visitors
from tests.machines.lan import ROOTLESS, Lan, Machine

ROLES = "primary", "standby", "third"
MEGABYTES_PER_SCALE = 15
HOLD_SECONDS = 25
"""How long a fault lasts if nothing is awaited. It outlasts the leases."""
SECOND_FAULTS = 0.25
"""The share of lost primaries that another fault follows within seconds."""


class Case(NamedTuple):
    fault: str
    role: str
    """The role of the machine that the fault hits."""
    second: str = ""
    second_role: str = ""
    delay: float = 0.0
    """The seconds between the two faults."""

    def __str__(self) -> str:
        then = f", and {self.delay:.1f} s later {self.second} of the {self.second_role}"
        return f"{self.fault} of the {self.role}{then if self.second else ''}"


def cases(rng: Random, names: Sequence[str]) -> Iterator[Case]:
    """Yield cases without end. Each fault comes once before any comes again."""
    while True:
        for name in rng.sample(names, len(names)):
            [role] = rng.choices(ROLES, [6, 3, 1])
            if role == "primary" and FAULTS[name].takes_machine and rng.random() < SECOND_FAULTS:
                yield Case(name, role, rng.choice(names), rng.choice(ROLES[1:]), rng.uniform(0, 8))
            else:
                yield Case(name, role)


class Sweep:
    def __init__(self, lan: Lan, options: argparse.Namespace) -> None:
        self._lan = lan
        self._programs = options.programs
        self._patience = 120 + options.megabytes / 5
        self._machines = lan.cluster("both", "both")
        self._project = Project(
            lan[1], version=project.major_version(self._programs), has_site=True
        )
        self._project.deploy(f"--recover-after {options.recover_after}")
        scale = max(options.megabytes // MEGABYTES_PER_SCALE, 1)
        self._project.inside(f"pgbench -U postgres -iq -I dtGp -s {scale} postgres", 3600)
        self.clients, self.visitors = Clients(self._machines), Visitors(self._machines)

    def play(self, case: Case, rng: Random) -> str:
        """Go through one case, and return what was seen."""
        before = self._wait_until_well(self._machines)
        names = [*before, *{each.name for each in self._machines} - {*before}]
        by_role = {role: self._lan[int(name[2:])] for role, name in zip(ROLES, names, strict=True)}
        aim, began = self._aim(by_role[case.role], rng), time.monotonic()
        self._project.machine = aim.others[0]
        with FAULTS[case.fault].inject(aim):
            if case.second:
                _hold(case.delay)
                with FAULTS[case.second].inject(self._aim(by_role[case.second_role], rng)):
                    _hold(HOLD_SECONDS)
            elif FAULTS[case.fault].takes_machine:
                self._wait_until_well(aim.others, without=aim.victim.name)
            else:
                _hold(HOLD_SECONDS)
            lasted = time.monotonic() - began
        after = self._wait_until_well(self._machines)
        self._check()
        pause = self.clients.longest_pause(began)
        return (
            f"lasted {lasted:.0f} s, commits paused for {pause:.1f} s, primary and standby "
            f"{'/'.join(before)} -> {'/'.join(after)}, all {len(self.clients.commits)} commits kept"
        )

    def _aim(self, victim: Machine, rng: Random) -> Aim:
        others = [each for each in self._machines if each is not victim]
        return Aim(self._lan, victim, rng.sample(others, 2), self._start)

    def _start(self, machine: Machine) -> None:
        machine.boot()
        project.install(machine, self._programs)
        machine.run("podling up")  # It fails while a second fault takes the quorum, but goes on.

    def _wait_until_well(self, machines: Sequence[Machine], without: str = "") -> project.Places:
        describe = self._project.describe
        self.clients.wait_for_commits(machines, describe, self._patience)
        self.visitors.wait_until_served(machines, describe, self._patience)
        return self._project.wait_for_standby(without=without, seconds=self._patience)

    def _check(self) -> None:
        machine, acknowledged = self._project.machine, self.visitors.acknowledged.copy()
        self.clients.check(machine)
        stored = {number for (number,) in self.clients.query(machine, "table uploads")}
        assert acknowledged <= stored, f"the site's rows {acknowledged - stored} are lost"
        for each in self._machines:  # As `podling status` tells the user to, or the disks fill up.
            each.run("podling unshare sh -c 'rm -rf .podling/data/volumes/set-aside/*'")


def _hold(seconds: float) -> None:
    threading.Event().wait(seconds)


@contextlib.contextmanager
def _lan(folder: Path, options: argparse.Namespace) -> Iterator[Lan]:
    """Yield three machines with disks that can be filled. Their logs are kept in `folder`."""
    user = options.user
    disk = f"size={6 * options.megabytes + 3000}m,uid={user},gid={user},mode=755"
    with contextlib.ExitStack() as disks, contextlib.closing(Lan(folder, user)) as lan:
        for machine in lan[1], lan[2], lan[3]:
            machine.power_off()
            subprocess.check_call(["mount", "-t", "tmpfs", "-o", disk, "disk", machine.home])
            disks.callback(subprocess.check_call, ["umount", "--lazy", machine.home])
            logs = machine.layout.root / "logs"
            disks.callback(subprocess.call, ["cp", "-r", logs, folder / f"{machine.name}-logs"])
            machine.boot()
            project.install(machine, options.programs)
        yield lan


def _options(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("folder", type=Path, help="an empty folder for the machines")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--faults", type=int, default=50, help="how many (default: 50)")
    parser.add_argument("--only", action="append", choices=FAULTS, help="use only these faults")
    parser.add_argument("--megabytes", type=int, default=2000, help="the database's size")
    parser.add_argument(
        "--programs",
        type=Path,
        default=project.installed_programs(),
        help="the folder with PostgreSQL's `bin` (default: the system's newest)",
    )
    parser.add_argument("--recover-after", default="30s", help="for the other volumes")
    parser.add_argument("--user", type=int, default=ROOTLESS, help="0 runs Podling as root")
    return parser.parse_args(words)


def main(words: Sequence[str]) -> None:
    options = _options(words)
    rng = Random(options.seed)
    planned = zip(range(options.faults), cases(rng, options.only or [*FAULTS]), strict=False)
    os.makedirs(options.folder, exist_ok=True)
    with _lan(options.folder, options) as lan:
        sweep = Sweep(lan, options)
        with sweep.clients.committing(), sweep.visitors.uploading():
            for number, case in planned:
                print(f"{number + 1}. {case}: ", end="", flush=True)  # noqa: T201
                print(sweep.play(case, rng), flush=True)  # noqa: T201


if __name__ == "__main__":
    main(sys.argv[1:])
