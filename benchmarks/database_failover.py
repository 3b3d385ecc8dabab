"""Benchmark the standby of a deployed PostgreSQL, on three machines that are made of namespaces.

    python -m tests.offline python -m benchmarks.database_failover [--runs 3] [CASE ...]

failover     the seconds from a power cut to the next commit
patroni      the same under Patroni, with synchronous commits and its shortest settings
switchover   the longest pause of commits during `podling volume move`
pgbench      the rate beside a lone server, and beside a synchronous pair that is set up by hand

The machine that loses its power also has Raft's leader and the controllers. The clients are on all
machines, and connect again after a second without an answer. pgbench runs beside the primary, and
the round trip between the machines takes 0 and then 10 ms longer. It needs root, and Patroni where
`scripts/test-foreign patroni` installs it.
"""

import argparse
import contextlib
import os
import re
import statistics
import string
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

import yaml

from benchmarks.measuring import report
from tests.machines import lan as machines_module
from tests.machines.failover import project
from tests.machines.failover.clients import PORT, Clients
from tests.machines.failover.project import CLAIM, Project
from tests.machines.lan import Lan, Machine, until
from tests.machines.leaders import leader_first
from tests.machines.slow_cable import SlowCable
from tests.waiting import wait_for

BIN = project.installed_programs() / "bin"
PATRONI = Path(machines_module.__file__).with_name("patroni.yaml")
CONTROLLERS = (
    "podling kubectl -n kube-system get lease kube-controller-manager "
    "-o jsonpath={.spec.holderIdentity}"
)
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
SCALE = 10


@contextlib.contextmanager
def paused(machines: Sequence[Machine], part: str) -> Iterator[None]:
    for each in machines:
        each(f"podling chaos pause replica-{each.name}-{part}")
    yield
    for each in machines:
        each(f"podling chaos resume replica-{each.name}-{part}")


class Bench:
    def __init__(self, lan: Lan, options: argparse.Namespace) -> None:
        self.lan, self.options = lan, options
        self.machines = lan.cluster("both", "both")
        self.project = Project(lan[1])

    def named(self, name: str) -> Machine:
        return self.lan[int(name[-1])]

    def lead_from(self, wanted: Machine) -> None:
        """Pause the others' parts until Raft's leader and the controllers are on this machine."""
        while (leader := leader_first(self.machines)[0]) is not wanted:
            with paused([leader], "store"):
                until(wanted, "podling kubectl annotate --overwrite namespace default led=$$")
        if wanted.name not in until(wanted, CONTROLLERS, "replica-"):
            with paused([each for each in self.machines if each is not wanted], "process"):
                until(wanted, CONTROLLERS, wanted.name)
            self.lead_from(wanted)

    def cut_power(self, clients: Clients, primary: Callable[[], str]) -> list[float]:
        """`primary` waits for a synchronous standby, and returns the primary's machine."""
        seconds = []
        with clients.committing():
            for _ in range(self.options.runs):
                victim = None
                while victim is not (victim := self.named(primary())):
                    self.lead_from(victim)
                others = [each for each in self.machines if each is not victim]
                clients.wait_for_commits(self.machines)
                timeline, began = clients.commits[-1].timeline, time.monotonic()
                victim.power_off()
                clients.wait_for_commits(others)
                later = (each for each in clients.since(began) if each.timeline > timeline)
                seconds.append(min(each.acknowledged for each in later) - began)
                clients.check(others[0])
                victim.boot()
                victim("podling up")
        return seconds


def failover(bench: Bench) -> None:
    bench.project.deploy()
    clients = Clients(bench.machines, patience=1)
    seconds = bench.cut_power(clients, lambda: bench.project.wait_for_standby().primary)
    report("from a power cut to the next commit", seconds, "s")


def patroni(bench: Bench) -> None:
    first = bench.machines[0]
    text = string.Template(PATRONI.read_text()).safe_substitute(
        POSTGRES=BIN, PATRONI=f"{sys.prefix}/patroni", SYNCHRONOUS=True
    )
    for old, new in {
        "loop_wait: 2": "loop_wait: 1",
        "retry_timeout: 5": "retry_timeout: 3",
        "storageClassName: podling-shared": "",
        "ports: [{port: 5432}]": f"type: NodePort\n  ports: [{{port: 5432, nodePort: {PORT}}}]",
    }.items():
        assert old in text
        text = text.replace(old, new)
    first.apply(*yaml.safe_load_all(text))
    first("podling kubectl rollout status statefulset/db --timeout=180s")
    clients = Clients(bench.machines, patience=1)

    def primary() -> str:
        states = "select sync_state from pg_stat_replication order by 1"
        expected = [["async"], ["sync"]]
        wait_for(lambda: clients.query(first, states) == expected, 180, lambda: "two standbys")
        nodes = "podling kubectl get pods -l role=primary -o jsonpath={..spec.nodeName}"
        return until(first, nodes, "node-")

    report("the same under Patroni", bench.cut_power(clients, primary), "s")


def switchover(bench: Bench) -> None:
    bench.project.deploy()
    clients, seconds = Clients(bench.machines, patience=1), []
    with clients.committing():
        for _ in range(bench.options.runs):
            standby, began = bench.project.wait_for_standby().standby, time.monotonic()
            bench.machines[0](f"podling volume move {CLAIM} {standby}")
            clients.wait_for_commits(bench.machines)
            seconds.append(clients.longest_pause(began))
    clients.check(bench.machines[0])
    report("the pause of commits in a switchover", seconds, "s")


@contextlib.contextmanager
def server_by_hand(machine: Machine, name: str, port: int, source: str = "") -> Iterator[None]:
    """Run a server on the machine's disk. With `source`, it is a standby of the server there."""
    data = f"{machines_module.HOME}/{name}"
    start = f"{AS_NOBODY} {BIN}/pg_ctl -D {data} -l {data}/log -w"
    machine(f"install -d -m 700 -o 65534 {data}")
    if source:
        machine(f"{AS_NOBODY} {BIN}/pg_basebackup -D {data} -R -c fast -d '{source}'")
    else:
        machine(f"{AS_NOBODY} {BIN}/initdb -U postgres {data}")
        machine(f"echo host replication all all trust >>{data}/pg_hba.conf")
    machine(f"{start} -o '-p {port} -k {data} -h {machine.address}' start")
    try:
        yield
    finally:
        machine(f"{start} -m immediate stop")


def pgbench(bench: Bench) -> None:
    bench.project.deploy()
    primary, standby = map(bench.named, bench.project.wait_for_standby())

    def by_hand(name: str, port: int, command: str) -> str:
        return primary(f"PGHOST={machines_module.HOME}/{name} PGPORT={port} {BIN}/{command}")

    servers = {
        "ours": bench.project.inside,
        "pair": partial(by_hand, "pair", 5501),
        "lone": partial(by_hand, "lone", 5502),
    }
    source = f"host={primary.address} port=5501 user=postgres"
    with (
        server_by_hand(primary, "pair", 5501),
        server_by_hand(primary, "lone", 5502),
        server_by_hand(standby, "pair", 5501, source),
    ):
        waiting = "alter system set synchronous_standby_names = '*'"
        servers["pair"](f'psql -U postgres -c "{waiting}" -c "select pg_reload_conf()"')
        for run in servers.values():
            run(f"pgbench -U postgres -iq -s {SCALE} postgres")
        compare(bench, servers, 0)
        with contextlib.closing(SlowCable(bench.lan, standby)) as cable:
            cable.seconds = 0.005
            compare(bench, servers, 10)


def compare(bench: Bench, servers: dict[str, Callable[[str], str]], milliseconds: int) -> None:
    for clients in 1, 8:
        rates: dict[str, list[float]] = {name: [] for name in servers}
        for _ in range(bench.options.runs):
            for name, run in servers.items():
                assert bench.project.wait_for_standby()
                printed = run(
                    f"pgbench -U postgres -n -c {clients} -T {bench.options.seconds} postgres"
                )
                rates[name] += map(float, re.findall(r"tps = ([\d.]+)", printed))
        ours, pair, lone = map(statistics.median, rates.values())
        print(
            f"{milliseconds:2} ms, {clients} client(s): {ours:.0f} a second, {ours / pair:.2f} of "
            f"the pair's {pair:.0f}, and {ours / lone:.2f} of the lone server's {lone:.0f}",
            flush=True,
        )


CASES = {each.__name__: each for each in (failover, patroni, switchover, pgbench)}


def main(words: Sequence[str]) -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=10, help="of each run of pgbench")
    parser.add_argument("cases", nargs="*", choices=CASES)
    options = parser.parse_args(words)
    for name in options.cases or CASES:
        print(f"{name}, at a load average of {os.getloadavg()[0]:.1f}", flush=True)
        with (
            tempfile.TemporaryDirectory() as folder,
            contextlib.closing(Lan(Path(folder))) as lan,
        ):
            CASES[name](Bench(lan, options))


if __name__ == "__main__":
    main(sys.argv[1:])
