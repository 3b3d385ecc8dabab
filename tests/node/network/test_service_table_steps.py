"""After each change, the kernel has the rules for Services that a new table would write."""

import re
import shutil
import subprocess
from contextlib import closing
from ipaddress import IPv4Network
from random import Random

import pytest

from podling.firewall.service_targets import Target
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.router import Router
from podling.node.network.service_table import ServiceTable

NETWORK, PODS = IPv4Network("10.44.0.0/16"), IPv4Network("10.44.65.0/24")
FRONTENDS = [("10.44.0.9", 80, "TCP"), ("10.44.0.9", 80, "UDP"), ("10.44.0.8", 81, "TCP")]
ENDPOINTS = [("10.44.65.2", 8080), ("10.44.65.3", 8081), ("10.44.66.2", 8080)]


def changed(rng, targets):
    at = rng.choice(FRONTENDS)
    if at not in targets:
        return targets | {at: Target("default/web", "", (ENDPOINTS[0],), rng.choice([0, 60]))}
    old = targets[at]
    new = rng.choice(
        [
            None,
            *(old._replace(endpoints=tuple(sorted({*old.endpoints} ^ {e}))) for e in ENDPOINTS),
            old._replace(affinity_seconds=(old.affinity_seconds + 60) % 180),
            old._replace(endpoints=(), is_dropped=not old.is_dropped),
            old._replace(port="" if old.port else "http"),
        ]
    )
    return {at: target for at, target in (targets | {at: new}).items() if target}


def rules(router):
    """Return the table's chains and sets as `nft` prints them, whatever their order."""
    with router.namespace.entered():
        text = subprocess.check_output(["nft", "-n", "list table ip services65-0"], text=True)
    text = re.sub(r"\{ (.*?) \}", lambda found: str(sorted(found[1].split(", "))), text)
    return sorted(re.findall(r"^\t\w.*?^\t\}", text, re.DOTALL | re.MULTILINE))


@pytest.mark.ci
@pytest.mark.skipif(not shutil.which("nft"), reason="no firewalls")
@pytest.mark.parametrize("seed", range(2))
def test_a_table_that_follows_changes_and_restarts_equals_a_new_one(machine, seed):
    rng, targets = Random(seed), {}
    with (
        closing(Router.create(NETWORK, "test")) as router,
        closing(Namespace.create()) as other_machine,
        other_machine.entered(),
        closing(Router.create(NETWORK, "other")) as other,
    ):
        for _process in range(3):
            with closing(ServiceTable(router, PODS)) as running:
                for _ in range(10):
                    targets = changed(rng, targets)
                    running.write(targets)
                    with closing(ServiceTable(other, PODS)) as new:
                        new.write(targets)
                        expected = rules(other)
                        new.delete()
                    assert rules(router) == expected, targets
                    assert len(expected) > len(targets)
