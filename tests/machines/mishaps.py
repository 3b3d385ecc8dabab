"""What happens to real machines. Each mishap heals, or the status names it and its remedy works."""

import os
import re
import socket
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from podling.cluster.identity.certificates import validity
from tests.machines.firewalls import follow
from tests.machines.lan import HOME, join_line, until
from tests.waiting import eventually

DAY = 24 * 3600
DISK = "size=2g"


def named(observer, pattern):
    """Wait for a line of the status, and return it."""
    return until(observer, f"podling status | grep -E '{pattern}'").splitlines()[0]


def signal_process(machine, name, signal):
    pid = machine(f"pgrep --oldest -f '^podling: {name} '")  # It has its own PID namespace.
    machine(f"kill -{signal} {pid}")


def processes(machine):
    node = f"node-{machine.name}"
    replica = f"replica-{machine.name}"
    return [node, f"{node}-shim", replica, f"{replica}-store", "machine"]


def reboot(rng, victim, observer):
    victim.power_off()
    victim.boot()
    named(observer, f"{victim.name} does not answer.*podling up")
    victim("podling up")


def killed_process(rng, victim, observer):
    signal_process(victim, rng.choice([*processes(victim), "forkserver"]), "KILL")
    if "podling up" in victim("podling status"):
        victim("podling up")


def paused_process(rng, victim, observer):
    signal_process(victim, rng.choice(processes(victim)), "STOP")
    named(observer, f"is paused on {victim.name}|{victim.name} does not answer")
    victim(re.search("podling chaos resume .*", named(victim, "is paused"))[0])


def interface_down(rng, victim, observer):
    victim.root("ip link set eth0 down")
    with ThreadPoolExecutor() as pool:
        own = pool.submit(until, victim, "podling status", "reaches none of the others")
        named(observer, f"{victim.name} does not answer")
    assert "machine remove" not in own.result()
    victim.root("ip link set eth0 up")


def recreated_interface(rng, victim, observer):
    victim.root("ip link delete eth0")
    victim.plug_in()


def smaller_mtu(rng, victim, observer):
    victim.root(f"ip link set eth0 mtu {rng.choice([1280, 1400])}")


def flushed_rules(rng, victim, observer):
    victim.root("iptables -F; ip route flush proto static; ip route flush table local proto static")


def blocked_port(rng, victim, observer):
    port = rng.choice([2380, 6443, 10250, 10251])
    victim.root(f"iptables -A INPUT -i eth0 -p tcp --dport {port} -j DROP")
    named(observer, f"TCP port {port} of {victim.name}")
    victim.root("iptables -F INPUT")


def blocked_forwarding(rng, victim, observer):
    """As when Docker is installed."""
    if "podling" not in victim.root("ip link"):
        return
    victim.root("iptables -A FORWARD -j DROP")
    follow(victim, named(observer, f"on {victim.name}, the machine.s firewall"))
    observer.wait_until_well()
    victim.root("iptables -F FORWARD")
    # Only a call to another machine, by a plain route, meets a rule for one interface.
    if not victim.root("ip route show proto static dev eth0 | grep /24 || true"):
        return
    victim.root("iptables -A FORWARD -o eth0 -j DROP")
    advice = named(observer, f"pods on {victim.name} cannot reach.*iptables")
    victim.root(re.search("iptables .*", advice)[0])
    observer.wait_until_well()
    victim.root("iptables -F FORWARD")


def forwarding_turned_off(rng, victim, observer):
    victim.root("for value in 1 0; do echo $value >/proc/sys/net/ipv4/ip_forward; done")


def vpn_route(rng, victim, observer):
    if "podling" not in victim.root("ip link"):
        return
    victim.root("ip link add vpn up type bridge; ip route add 10.0.0.0/8 dev vpn table 52")
    victim.root("ip rule add priority 5270 lookup 52")
    victim.root(re.search("ip rule .*", named(observer, "routes them to vpn"))[0])


def taken_port(rng, victim, observer):
    create = "podling kubectl create service nodeport second --tcp 8080 --node-port 30001"
    with victim.call(socket.create_server, ("", 30001)):
        until(observer, f"{create}; podling kubectl set selector service second name=web")
        named(observer, f"another program on {victim.name} uses {victim.address}:30001")


def full_disk(rng, victim, observer):
    used = subprocess.check_output(["df", "-m", "--output=used", victim.home]).split()[1]
    subprocess.check_call(["mount", "-o", f"remount,size={int(used) + 20}m", victim.home])
    victim.run("cat /dev/zero >ballast")
    named(observer, f"the disk of {victim.name} is full")
    subprocess.check_call(["mount", "-o", f"remount,{DISK}", victim.home])
    victim("rm ballast")


def give_own_clock(machine):
    source = Path(__file__).with_name("stepped_clock.c")
    subprocess.check_call(["cc", "-shared", "-fPIC", "-o", machine.home / "clock.so", source])
    (machine.home / "clock-step").write_bytes(bytes(8))
    machine.profile += f"; export LD_PRELOAD={HOME}/clock.so"


def clock_step(rng, victim, observer):
    days = rng.choice([-400, 400])
    certificate = victim.layout.certificate("machine")
    with open(victim.home / "clock-step", "r+b") as file:
        os.pwrite(file.fileno(), struct.pack("q", days * DAY), 0)
        eventually(
            lambda: validity(certificate)[1] > time.time() + days * DAY, 90, lambda: "renewal"
        )
        named(observer, f"clock of.* {victim.name}")
        os.pwrite(file.fileno(), bytes(8), 0)


def replacement(rng, victim, observer):
    victim("podling down --purge")
    until(observer, f"podling machine remove {victim.name}")
    victim(join_line(observer("podling token create")))


def upgrade(rng, victim, observer):
    victim("podling upgrade")


def restore(machines):
    """This is not among `ALL`, because it undoes the writes that follow its backup."""
    first, *others = machines
    value = "podling kubectl get configmap register -o jsonpath={.data.value}"
    before = first(value)
    first("podling backup saved")
    for machine in machines:
        machine("podling down --purge")
    join = join_line(first(f"podling up --advertise {first.address} --restore saved"))
    for machine in others:
        machine(join)
    assert first(value) == before


ALL = [
    reboot, killed_process, paused_process, interface_down, recreated_interface, smaller_mtu,
    flushed_rules, blocked_port, blocked_forwarding, full_disk, replacement,
    upgrade, clock_step, forwarding_turned_off, vpn_route, taken_port,
]  # fmt: skip
