"""Test packets find a firewall's rules, and the advice has just the commands that are needed."""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from ipaddress import IPv4Network

import pytest

from podling.node.network import preflight, shared_router

NETWORK = IPv4Network("10.44.0.0/16")
CHAIN = "nft 'add table ip filter; add chain ip filter out { type filter hook output priority 0; }'"


def test_many_trials_at_once_find_nothing(machine, tmp_path):
    def trial(_):
        with closing(shared_router.borrow(NETWORK, tmp_path)) as router:
            return preflight.find_blockage(router)

    with closing(shared_router.acquire(NETWORK, tmp_path)), ThreadPoolExecutor(8) as pool:
        assert not any(pool.map(trial, range(40)))
    assert shared_router.borrow(NETWORK, tmp_path) is None


@pytest.mark.slow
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
