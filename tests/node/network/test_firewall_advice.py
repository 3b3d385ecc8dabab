"""Which firewalls are blamed for dropped packets, given their rules."""

import pytest

from podling.node.network.firewall_advice import FORWARD, INPUT, OUTPUT, Rulesets, explain

UFW = ":FORWARD DROP [0:0]", ":ufw-user-forward - [0:0]", "-A FORWARD -j ufw-x", "-A ufw-x -j DROP"
DOCKER = ":FORWARD DROP [0:0]", ":DOCKER - [0:0]", "-A FORWARD -o docker0 -j DROP"


def iptables(*lines, **others):
    return Rulesets({"iptables": "\n".join(["*filter", *lines, "COMMIT"])}, **others)


def nftables(policy, *rules, table="inet mine", chain="c", hook="forward", has_firewalld=True):
    body = "\n\t\t".join([f"type filter hook {hook} priority filter; policy {policy};", *rules])
    return Rulesets(
        {}, f"table {table} {{\n\tchain {chain} {{\n\t\t{body}\n\t}}\n}}", has_firewalld
    )


@pytest.mark.parametrize(
    ("rules", "blamed", "lasts"),
    [
        (Rulesets(), "perhaps iptables", False),
        (iptables(*DOCKER), "Docker's FORWARD policy", False),
        (iptables(*UFW, *DOCKER), "ufw", True),
        (iptables(*UFW, "-A FORWARD -j mine", "-A mine -j REJECT"), "ufw, iptables", False),
        (iptables(*UFW, "-A FORWARD -p tcp --dport 22 -j DROP"), "ufw", True),
        (iptables(":FORWARD DROP [0:0]", ":ufw-before-forward - [0:0]"), "iptables", False),
        (iptables(*UFW, has_firewalld=True), "firewalld, ufw", True),
        (
            iptables(*UFW, "-A ufw-user-forward -i podling+ -j ACCEPT", has_firewalld=True),
            "firewalld",
            True,
        ),
        (nftables("drop"), "firewalld, nftables", False),
        (nftables("drop", table="ip filter", has_firewalld=False), "nftables", False),
        (nftables("accept", "counter reject", has_firewalld=False), "nftables", False),
        (nftables("accept", "ct state invalid drop"), "firewalld", True),
        (nftables("drop", 'iifname "podling*" accept'), "firewalld", True),
        (nftables("drop", 'iifname "podling*" goto filter_FWD_trusted'), "nftables", False),
        (nftables("drop", table="inet firewalld"), "firewalld", True),
        (nftables("drop", table="ip filter", chain="FORWARD"), "firewalld", True),
        (nftables("drop", table="ip6 mine"), "firewalld", True),
        (nftables("drop", hook="input"), "firewalld", True),
    ],
)
def test_only_the_firewalls_in_the_way_are_named(rules, blamed, lasts):
    blockage = explain([FORWARD], rules)
    assert f"firewall ({blamed}) drops" in blockage.summary
    assert ("survive a reboot" if lasts else "a reboot loses") in blockage.remedy


def test_a_rule_fits_the_direction():
    assert "`iptables -I INPUT -i " in explain([INPUT], iptables(":INPUT DROP [0:0]")).remedy
    remedy = explain([OUTPUT], nftables("drop", hook="output")).remedy
    assert """`nft 'insert rule inet mine c oifname "podling*" accept'`""" in remedy
