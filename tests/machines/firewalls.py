"""Real firewalls on a machine of a `Lan`. Each function starts one as a boot would."""

import re
from pathlib import Path

import pytest

from tests.machines.lan import HOME, Machine, until

UNPACKED = Path("/opt/podling-test-firewalls")
NFTABLES = """
table inet mine {
    chain in { type filter hook input priority 0; policy drop; iif lo accept; }
    chain refuse { reject; }
    chain through { type filter hook forward priority 0; jump refuse; }
}
"""

needs_packages = pytest.mark.skipif(not UNPACKED.exists(), reason="needs .ci/install")


def install(machine: Machine) -> None:
    """Mount the programs of ufw and firewalld, and an /etc that outlasts the machine's reboot."""
    machine.root(
        f"""cd {HOME}
        if [ ! -d etc ]; then
            cp -a /etc .; rm -rf etc/ufw etc/firewalld; cp -a {UNPACKED}/etc .
            cp {UNPACKED}/usr/share/ufw/iptables/*.rules {UNPACKED}/usr/share/ufw/ufw.conf etc/ufw
            # Modules and some sysctls belong to no namespace.
            sed -i '/^IPT_SYSCTL/d; /^IPT_MODULES/d' etc/default/ufw
        fi
        mount --bind etc /etc
        mount -t tmpfs none /var/log
        mount -t overlay -o lowerdir={UNPACKED}/usr:/usr none /usr"""
    )


def ufw(machine: Machine) -> None:
    machine("ufw --force enable")


def ufw_in_both_directions(machine: Machine) -> None:
    machine("ufw deny out to 10.0.0.0/8")
    ufw(machine)


def firewalld(machine: Machine) -> None:
    machine("mkdir -p /run/dbus && dbus-daemon --system --fork")
    machine("firewalld --nofork --nopid >firewalld.log 2>&1 &")
    until(machine, "firewall-cmd --state")


def nftables(machine: Machine) -> None:
    machine(f"echo '{NFTABLES}' | nft -f -")


def like_docker(machine: Machine) -> None:
    machine("iptables -N DOCKER-USER && iptables -I FORWARD -j DOCKER-USER")
    machine("iptables -P FORWARD DROP")


def follow(machine: Machine, advice: str) -> None:
    """Run the command in a message word for word."""
    (command,) = re.findall(r"as root with `(.*?)`", advice)
    machine(command)
