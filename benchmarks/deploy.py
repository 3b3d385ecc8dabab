"""Benchmark `podling deploy`, with small projects and large ones.

    python -m benchmarks.deploy [PART ...] [--runs 3] [--megabytes 200] [--django DIR]

machines   a growing environment on three machines, and the bytes that they send, with IP headers
edits      each size of project on one machine, beside `rsync --link-dest`
link       each size of project from another machine, which then sends at 10 Mbit/s
bytecode   `manage.py check` in new pods and outside, for a Django project with a `.venv`

It needs root, iptables, uidmap, git and rsync, because the machines are the namespaces of
tests/machines. The cluster itself runs as an ordinary user. Files are random, and do not compress.
"""

import argparse
import os
import re
import shlex
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from benchmarks.measuring import report
from podling.cluster.network.addresses import AGENT_PORT
from tests.machines.lan import HOME, ROOTLESS, Lan, Machine, until

FILE_BYTES = 20_000
DEPLOY = "podling deploy shop --scale web=3"
DEPLOY_ONE = "podling deploy shop"
RSYNC = "rsync -a --modify-window=-1 --exclude=.git"
SIZES = {"20k-files": "20000 5000", "100k-files": "100000 1000", "500MB-file": "1 500000000"}
"""The number of files in each project, and the bytes of each."""
KUBECTL = "kubectl --kubeconfig .podling/kubeconfig -n shop"
RESTART = f"{KUBECTL} rollout restart deploy/web && {KUBECTL} rollout status deploy/web"
APP = """import http.server, os, signal
signal.signal(signal.SIGTERM, signal.default_int_handler)
address = "0.0.0.0", int(os.environ["PORT"])
http.server.HTTPServer(address, http.server.SimpleHTTPRequestHandler).serve_forever()
"""
PRINT_PEAK = """import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""
PRINT_TIMES = """import resource, subprocess, sys, time
began = time.monotonic()
subprocess.run(sys.argv[1:], check=True)
print(time.monotonic() - began, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]))
"""
WRITE_FILES = """import os, pathlib, sys
count, size = map(int, sys.argv[1:])
for number in range(count):
    os.makedirs(str(number // 100), exist_ok=True)
    pathlib.Path(f"{number // 100}/{number}").write_bytes(os.urandom(size))
"""


def write_project(machine: Machine) -> None:
    machine("python -m venv --without-pip shop/.venv; echo 'web: python app.py' >shop/Procfile")
    machine(f"printf %s {shlex.quote(APP)} >shop/app.py")


def grow_environment(machine: Machine, megabytes: int) -> None:
    (packages,) = machine.home.glob("shop/.venv/lib/*/site-packages")
    for number in range(megabytes * 1_000_000 // FILE_BYTES):
        package = packages / f"package{number // 50}"
        package.mkdir(exist_ok=True)
        (package / f"module{number}.py").write_bytes(os.urandom(FILE_BYTES))


def settle(machines: Sequence[Machine]) -> None:
    """Wait until the old pods are gone, and every machine has every image."""
    until(machines[0], f"test $({KUBECTL} get pods -o name | wc -l) = 3")
    for name in re.findall(r"packed\.podling\.internal/\S+", machines[0]("podling image list")):
        for machine in machines[1:]:
            until(machine, "podling image list", name)


def deploy_for_memory(size: str, machines: Sequence[Machine]) -> None:
    began = time.monotonic()
    command = machines[0](f"python -c {shlex.quote(PRINT_PEAK)} {DEPLOY}", 600).split()[-1]
    report(f"{size}: first deploy", [time.monotonic() - began], "s")
    settle(machines)
    report(f"{size}: peak memory of the command", [int(command) / 1000], "MB")
    for role, machine in ("sending", machines[0]), ("receiving", machines[1]):
        listener = machine.root(f"ss -Hltnp sport = :{AGENT_PORT}")
        pid = re.findall(r"pid=(\d+)", listener)[0]
        agent = machine.root(f"grep VmHWM /proc/{pid}/status").split()[1]
        report(f"{size}: peak memory of a {role} agent", [int(agent) / 1000], "MB")


def measure(line: str, machines: Sequence[Machine]) -> tuple[float, float, float]:
    """Return a command's seconds, and the kilobytes that the agents serve and that are sent."""
    for machine in machines:
        machine.root("iptables -t mangle -Z POSTROUTING")
    began = time.monotonic()
    machines[0](line)
    seconds = time.monotonic() - began
    tables = [each.root("iptables -t mangle -nvxL POSTROUTING").splitlines() for each in machines]
    served, sent = (sum(int(rows[row].split()[1]) for rows in tables) / 1000 for row in (2, 3))
    settle(machines)
    return seconds, served, sent


def compare(machines: Sequence[Machine], runs: int) -> None:
    count = "iptables -t mangle -A POSTROUTING -o eth0"
    for machine in machines:
        machine.root(f"{count} -p tcp --sport {AGENT_PORT}; {count}")
    edits, restarts = [], []
    for number in range(runs):
        machines[0](f"echo '# Edit {number}' >>shop/app.py")
        edits.append(measure(DEPLOY, machines))
        restarts.append(measure(RESTART, machines))
    for what, results in ("a one-line edit", edits), ("rollout restart", restarts):
        seconds, served, sent = zip(*results, strict=True)
        report(f"{what}: time", seconds, "s")
        report(f"{what}: served by agents", served, "kB")
        report(f"{what}: all traffic", sent, "kB")


def on_machines(lan: Lan, options: argparse.Namespace) -> None:
    machines = lan.cluster("both", "both")
    write_project(machines[0])
    deploy_for_memory("small", machines)
    grow_environment(machines[0], options.megabytes)
    deploy_for_memory("large", machines)
    compare(machines, options.runs)


def timed(machine: Machine, line: str) -> tuple[float, float]:
    """Return a command's seconds, and its seconds of CPU time."""
    seconds, cpu = machine(f"python -c {shlex.quote(PRINT_TIMES)} {line}", 1800).split()[-2:]
    return float(seconds), float(cpu)


def write_sized(machine: Machine, size: str) -> None:
    """Write a repository in `shop`, with a hundred files in each directory."""
    machine("rm -rf shop copy*; mkdir shop; echo 'worker: sleep infinity' >shop/Procfile")
    machine(f"cd shop; python -c {shlex.quote(WRITE_FILES)} {SIZES[size]}; git init -q; git add .")


def edit(machine: Machine, size: str, number: int) -> None:
    """Change a few bytes of one file in place."""
    file = number * 7919 % int(SIZES[size].split()[0])
    machine(f"echo {number} | dd of=shop/{file // 100}/{file} conv=notrunc")


def stored_megabytes(machine: Machine) -> float:
    return int(machine.root(f"du -sB1 {HOME}/.podling/images").split()[0]) / 1e6


def edits(lan: Lan, options: argparse.Namespace) -> None:
    (machine,) = lan.cluster()
    for size in options.sizes:
        write_sized(machine, size)
        report(f"{size}: first deploy", timed(machine, DEPLOY_ONE)[:1], "s")
        unchanged = [timed(machine, DEPLOY_ONE) for _ in range(3)]
        for what, values in zip(("time", "CPU"), zip(*unchanged, strict=True), strict=True):
            report(f"{size}: unchanged, {what}", values, "s")
        machine(f"{RSYNC} shop/ copy")
        results = []
        for number in range(options.runs):
            edit(machine, size, number)
            before = stored_megabytes(machine)
            seconds, cpu = timed(machine, DEPLOY_ONE)
            rsync = timed(machine, f"{RSYNC} --link-dest={HOME}/copy shop/ copy-next")[1]
            machine("rm -r copy; mv copy-next copy")
            results.append((seconds, cpu, cpu / rsync, stored_megabytes(machine) - before))
        rows = ("time", "s"), ("CPU", "s"), ("CPU over rsync's", "x"), ("on disk", "MB")
        for (what, unit), values in zip(rows, zip(*results, strict=True), strict=True):
            report(f"{size}: one edit, {what}", values, unit)
        report(f"{size}: CPU of the last edit over the first", [cpu / results[0][1]], "x")
        machine("podling deploy shop --down")


def link(lan: Lan, options: argparse.Namespace) -> None:
    (server,), laptop = lan.cluster(), lan[2]
    laptop(f"printf %s {shlex.quote(server('podling kubeconfig'))} >kubeconfig")
    deploy = f"{DEPLOY_ONE} --kubeconfig kubeconfig"

    def sent() -> float:
        return int(re.findall(r"Sent (\d+)", laptop.root("tc -s qdisc show dev eth0"))[0]) / 1e6

    for size in options.sizes:
        write_sized(laptop, size)
        timed(laptop, deploy)
        laptop.root("tc qdisc add dev eth0 root tbf rate 10mbit burst 32kb latency 400ms")
        report(f"{size}: slow link, unchanged", timed(laptop, deploy)[:1], "s")
        results = []
        for number in range(options.runs):
            edit(laptop, size, number)
            before = sent()
            results.append((*timed(laptop, deploy), sent() - before))
        rows = ("time", "s"), ("CPU", "s"), ("sent", "MB")
        for (what, unit), values in zip(rows, zip(*results, strict=True), strict=True):
            report(f"{size}: slow link, one edit, {what}", values, unit)
        laptop.root("tc qdisc delete dev eth0 root")
        laptop(f"{deploy} --down")


def bytecode(lan: Lan, options: argparse.Namespace) -> None:
    if not options.django:
        print("bytecode: not measured without --django")
        return
    (machine,) = lan.cluster()
    subprocess.run(["cp", "-a", options.django, machine.home / "shop"], check=True)
    machine.root(f"chown -R {lan.user} {HOME}/shop")
    machine("echo 'worker: sleep infinity' >shop/Procfile")
    report("Django: first deploy", timed(machine, DEPLOY_ONE)[:1], "s")
    check = f"python -c {shlex.quote(PRINT_TIMES)} python manage.py check"
    outside = f"cd shop; PATH={HOME}/shop/.venv/bin:$PATH; {check}"
    machine(outside)
    ratios = []
    for _ in range(options.runs):
        machine(f"{KUBECTL} delete pods --all --now; {KUBECTL} rollout status deploy/worker")
        inside = until(machine, f"{KUBECTL} exec deploy/worker -- {check}")
        ratios.append(float(inside.split()[-1]) / float(machine(outside).split()[-1]))
    report("Django: CPU in a new pod over outside", ratios, "x")


PARTS = {"machines": on_machines, "edits": edits, "link": link, "bytecode": bytecode}


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("parts", nargs="*", choices=PARTS)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--megabytes", type=int, default=200)
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=[*SIZES])
    parser.add_argument("--django", type=Path)
    options = parser.parse_args()
    for part in options.parts or PARTS:
        with tempfile.TemporaryDirectory() as folder, closing(Lan(Path(folder), ROOTLESS)) as lan:
            PARTS[part](lan, options)
    print(f"load average over five minutes: {os.getloadavg()[1]:.1f}")


if __name__ == "__main__":
    main()
