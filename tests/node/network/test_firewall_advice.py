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


@pytest.mark.parametrize(
    ("rules", "commands"),
    [
        (Rulesets(), ["iptables -I FORWARD -i podling+ -j ACCEPT"]),
        (iptables(*UFW), ["ufw route prepend allow in on podling+"]),
        (
            nftables("drop", has_firewalld=False),
            ["nft 'insert rule inet mine c iifname \"podling*\" accept'"],
        ),
        *(
            (
                nftables("drop", **ignored),
                [
                    "firewall-cmd --zone=trusted --change-interface=podling+",
                    "firewall-cmd --permanent --zone=trusted --change-interface=podling+",
                ],
            )
            for ignored in (
                {"table": "ip podling10-44"},
                {"table": "ip mangle", "chain": "FORWARD"},
            )
        ),
    ],
)
def test_each_firewall_is_advised_in_its_own_language(rules, commands):
    assert explain([FORWARD], rules).remedy.split("`")[1].split(" && ") == commands


def test_one_line_opens_all_hooks_of_all_firewalls():
    own = nftables("drop", table="ip podling10-44").nftables
    other = nftables("drop", chain="OUTPUT", hook="output").nftables
    saved = {
        "iptables-legacy": "*mangle\n:OUTPUT DROP [0:0]\nCOMMIT",
        "iptables": "*filter\n:INPUT DROP [0:0]\n:DOCKER - [0:0]\n-A FORWARD -j DROP\nCOMMIT",
    }
    listed = own + "\n" + other.replace("\tchain", "\tchain first {\n\t}\n\tchain")
    assert str(explain([INPUT, OUTPUT, FORWARD], Rulesets(saved, listed))) == (
        "the machine's firewall (iptables, nftables, iptables-legacy) drops packets from pods to "
        "DNS, Services and the machine, and from the machine to pods, and from pods to other "
        "hosts; allow them as root with `iptables -I INPUT -i podling+ -j ACCEPT && "
        """nft 'insert rule inet mine OUTPUT oifname "podling*" accept' && """
        "iptables-legacy -t mangle -I OUTPUT -o podling+ -j ACCEPT && "
        "iptables -I FORWARD -i podling+ -j ACCEPT` (a reboot loses the iptables and "
        "iptables-legacy and nft rules, so also have them added at each boot)"
    )


def test_a_command_that_opens_two_hooks_is_given_once():
    remedy = explain([INPUT, FORWARD], Rulesets(has_firewalld=True)).remedy
    assert (remedy.count("&&"), remedy.split("` ")[1]) == (1, "(these rules survive a reboot)")


@pytest.mark.parametrize(("hook", "side"), [(INPUT, "in"), (OUTPUT, "out")])
def test_ufw_is_told_the_direction(hook, side):
    rules = iptables(f":{hook} DROP [0:0]", f":ufw-user-{side}put - [0:0]")
    assert f"`ufw prepend allow {side} on podling+`" in explain([hook], rules).remedy
