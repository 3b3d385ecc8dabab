"""Works out which of the machine's firewalls drop the pods' packets, and how to allow them. Pure.

A packet must pass every table, so each firewall needs a rule of its own. The rules are read only
roughly: test packets decide whether there is a problem, and a needless rule does no harm.
"""

import re
import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

INPUT, OUTPUT, FORWARD = "INPUT", "OUTPUT", "FORWARD"
_EFFECTS = {
    INPUT: "from pods to DNS, Services and the machine",
    OUTPUT: "from the machine to pods",
    FORWARD: "from pods to other hosts",
}
_UFW = {INPUT: "prepend allow in", OUTPUT: "prepend allow out", FORWARD: "route prepend allow in"}
_PERSISTENT = ("ufw", "firewalld")
"""The firewalls that load the advised rules again after a reboot."""
_ALLOWS_PODS = re.compile(r'-[io] podling\+ -j ACCEPT|[io]ifname "podling\*" accept')
_DROPS = re.compile(r"-j (DROP|REJECT)\b|(^| )(drop|reject)\b")
_JUMPS = re.compile(r"(?:-j|-g|jump|goto) ([\w.-]+)")
_UNRELATED_RULE = re.compile(
    r'dport|state (INVALID|invalid) |(?<!! )(-[io] |[io]ifname ")(?!podling)'
)
"""Matches a rule that applies only to certain ports, invalid packets or another interface."""


@dataclass(frozen=True, slots=True)
class Rulesets:
    """The machine's firewall rules, as iptables and nft list them."""

    iptables: Mapping[str, str] = field(default_factory=dict)
    """The output of `PROGRAM-save`, for each variant of iptables."""
    nftables: str = ""
    has_firewalld: bool = False


class Blockage(NamedTuple):
    """The hooks at which the pods' packets are dropped, with the texts for the user."""

    hooks: Sequence[str]
    summary: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.summary}; {self.remedy}"


class _Step(NamedTuple):
    firewall: str
    command: str


def explain(hooks: Sequence[str], rules: Rulesets) -> Blockage:
    """Return the firewalls that drop packets at these hooks, with a command that opens them."""
    steps: list[_Step] = []
    for hook in hooks:
        found = [*_firewalld(hook, rules), *_nftables(hook, rules.nftables)]
        for program, saved in rules.iptables.items():
            found += _iptables(hook, program, saved)
        steps += found or [_Step("perhaps iptables", _insert_command("iptables", hook))]
    names = dict.fromkeys(step.firewall for step in steps)
    line = " && ".join(dict.fromkeys(step.command for step in steps))
    lasting = "these rules survive a reboot"
    if lost := {step.command.split()[0] for step in steps if step.firewall not in _PERSISTENT}:
        programs = " and ".join(sorted(lost))
        lasting = f"a reboot loses the {programs} rules, so also have them added at each boot"
    effects = ", and ".join(_EFFECTS[hook] for hook in hooks)
    summary = f"the machine's firewall ({', '.join(names)}) drops packets {effects}"
    return Blockage(hooks, summary, f"allow them as root with `{line}` ({lasting})")


def _firewalld(hook: str, rules: Rulesets) -> Iterator[_Step]:
    is_trusted = re.search(r'"podling\*" .*_trusted', rules.nftables)
    if rules.has_firewalld and hook != OUTPUT and not is_trusted:
        # A reload instead of the first command would discard the user's temporary rules.
        for program in ("firewall-cmd", "firewall-cmd --permanent"):
            yield _Step("firewalld", f"{program} --zone=trusted --change-interface=podling+")


def _nftables(hook: str, listed: str) -> Iterator[_Step]:
    for table, body in re.findall(r"(?ms)^table ((?:ip|inet) \S+) \{(.*?)^\}", listed):
        if re.match(r"ip podling\d+-\d+", table):  # This table belongs to a Podling cluster.
            continue
        texts = dict(re.findall(r"(?ms)^\tchain (\S+) \{(.*?)^\t\}", body))
        # Skip the line with the chain's policy, which is listed first but applies last.
        chains = {name: re.findall(r"(?m)^\t\t(?!type )(.*)", text) for name, text in texts.items()}
        for name, text in texts.items():
            is_of_iptables = table in ("ip filter", "ip mangle") and name == hook
            if is_of_iptables or table == "inet firewalld" or f" hook {hook.lower()} " not in text:
                continue
            if next(_verdicts(chains, name), "policy drop;" in text):
                match = "oifname" if hook == OUTPUT else "iifname"
                rule = f'insert rule {table} {name} {match} "podling*" accept'
                yield _Step("nftables", f"nft {shlex.quote(rule)}")


def _iptables(hook: str, program: str, saved: str) -> Iterator[_Step]:
    for table, body in re.findall(r"(?ms)^\*(filter|mangle)$(.*?)^COMMIT", saved):
        chains = defaultdict(list)
        for name, rule in re.findall(r"(?m)^-A (\S+) (.*)", body):
            chains[name].append(rule)
        drops_the_rest = f":{hook} DROP" in body
        of_ufw = f"ufw-user-{hook.lower()}"
        if f":{of_ufw} " in body:  # ufw's other chains remain even when it is disabled.
            if next(_verdicts(chains, of_ufw), drops_the_rest):
                yield _Step("ufw", f"ufw {_UFW[hook]} on podling+")
            drops_the_rest = False
        others = {name: rules for name, rules in chains.items() if not name.startswith("ufw-")}
        if next(_verdicts(others, hook), drops_the_rest):
            is_of_docker = hook == FORWARD and drops_the_rest and ":DOCKER" in body
            command = _insert_command(
                program if table == "filter" else f"{program} -t {table}", hook
            )
            yield _Step("Docker's FORWARD policy" if is_of_docker else program, command)


def _insert_command(program: str, hook: str) -> str:
    return f"{program} -I {hook} {'-o' if hook == OUTPUT else '-i'} podling+ -j ACCEPT"


def _verdicts(chains: Mapping[str, Sequence[str]], name: str) -> Iterator[bool]:
    """Yield True for each rule that may drop the pods' packets, and False if it allows them all."""
    rest = {other: rules for other, rules in chains.items() if other != name}
    for rule in chains.get(name, ()):
        if _ALLOWS_PODS.fullmatch(rule):
            yield False
        elif not _UNRELATED_RULE.search(rule):
            if _DROPS.search(rule):
                yield True
            for target in _JUMPS.findall(rule):
                yield from _verdicts(rest, target)
