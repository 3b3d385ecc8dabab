"""Test packets find a firewall's rules, and the advice has just the commands that are needed."""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from podling.node.network import preflight, shared_router
from tests.node.network import judges
from tests.node.network.conftest import OUTSIDE, ip

NETWORK = IPv4Network("10.44.0.0/16")
CHAIN = "nft 'add table ip filter; add chain ip filter out { type filter hook output priority 0; }'"


def test_many_trials_at_once_find_nothing(machine, tmp_path):
    def trial(_):
        with closing(shared_router.borrow(NETWORK, tmp_path)) as router:
            return preflight.find_blockage(router)

    with closing(shared_router.acquire(NETWORK, tmp_path)), ThreadPoolExecutor(8) as pool:
        assert not any(pool.map(trial, range(40)))
    assert shared_router.borrow(NETWORK, tmp_path) is None


@pytest.mark.ci_root
@pytest.mark.skipif(not (shutil.which("nft") and shutil.which("iptables")), reason="no firewalls")
@pytest.mark.parametrize(
    ("script", "commands"),
    [
        ("for chain in INPUT OUTPUT FORWARD; do iptables -A $chain -j REJECT; done", 3),
        ("iptables-legacy -P FORWARD DROP; iptables-nft -P FORWARD DROP", 2),
        ("iptables -t mangle -A INPUT ! -i lo -j DROP", 1),
        (f"{CHAIN}; nft add rule ip filter out ip daddr 10.0.0.0/8 counter drop", 1),
    ],
)
def test_the_advice_opens_every_path(machine, tmp_path, script, commands):
    subprocess.check_call(["sh", "-ec", script])
    with closing(shared_router.acquire(NETWORK, tmp_path)) as router:
        router.hide_machine(IPv4Network("10.44.65.0/24"))  # Its rules refuse packets too.
        (line,) = re.findall("`(.*)`", preflight.find_blockage(router).remedy)
        assert len(line.split("&&")) == commands, line
        subprocess.check_call(["sh", "-c", line])
        assert preflight.find_blockage(router) is None


def test_routes_gateways_and_name_servers_are_in_use_but_default_routes_are_not(outside):
    ip(f"route add 0.0.0.0/1 via {OUTSIDE}", "route add 64.0.0.0/2 via 10.9.9.9 dev eth0 onlink")
    found = set(map(str, preflight.networks_in_use()))
    assert found >= {"64.0.0.0/2", "10.9.9.9/32", "192.168.7.0/24"}
    assert not found & {"0.0.0.0/0", "0.0.0.0/1"}
    resolver = Path("/etc/resolv.conf")
    for line in resolver.read_text().splitlines() if resolver.exists() else ():
        if line.startswith("nameserver") and len(line.split()) == 2 and ":" not in line:
            assert f"{line.split()[1]}/32" in found


FIREWALLD = {"firewall-cmd": ("--state", "running")}
LISTING = "--terse list ruleset"
DROPPING = "", "*filter\n:INPUT DROP [0:0]\nCOMMIT"


@pytest.mark.parametrize(
    ("outputs", "blamed"),
    [
        ({}, "perhaps iptables"),
        (FIREWALLD | {"iptables-legacy-save": DROPPING}, "firewalld, iptables-legacy"),
        (FIREWALLD | {"nft": (LISTING, "\xff"), "iptables-nft-save": DROPPING}, "iptables-nft"),
        (
            {"nft": (LISTING, "table inet firewalld {"), "iptables-save": DROPPING},
            "firewalld, iptables",
        ),
    ],
)
def test_the_machines_programs_tell_which_firewall_drops_the_probes(
    router, tmp_path, monkeypatch, capfd, outputs, blamed
):
    preflight.check(router)
    judges.nft("table t { chain c { type filter hook input priority 0; drop; }; }")
    variants = [f"iptables{v}{job}" for v in ("", "-nft", "-legacy") for job in ("", "-save")]
    for name in ("nft", "firewall-cmd", *variants):
        arguments, text = outputs.get(name, ("never", ""))
        script = f"#!/bin/sh\necho warning >&2\n[ \"$*\" = '{arguments}' ] && echo '{text}'"
        (tmp_path / name).write_text(script, "latin-1")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(OSError, match=rf"113\] the machine's firewall \({blamed}\) drops"):
        preflight.check(router)
    assert not capfd.readouterr().err


def test_no_candidate_is_a_default_network_of_other_tools():
    weave = "10.32.0.0/16"
    k3s = "10.42.0.0/15"
    podman = "10.88.0.0/15"
    kubeadm = "10.96.0.0/12"
    taken = list(map(IPv4Network, [weave, k3s, podman, kubeadm, "10.128.0.0/16", "10.152.0.0/16"]))
    possible = list(IPv4Network("10.0.0.0/8").subnets(new_prefix=16))[16:200]
    free = [each for each in possible if not any(map(each.overlaps, taken))]
    assert free == preflight.CANDIDATES
