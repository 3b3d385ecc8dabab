"""docs/guide/go-live.md, word for word, but with pebble as the authority."""

import contextlib
import re
import shlex
import shutil
from pathlib import Path

import pytest

from tests.docs.guide_runner import missing_lines
from tests.inbox import Inbox
from tests.machines import pebble
from tests.machines.lan import ROOTLESS, until
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("restic"), reason="restic is not installed"),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]

GUIDE = (Path(__file__).parents[2] / "docs/guide/go-live.md").read_text()
STEPS = re.findall(
    r"(?m)^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)",
    "".join(re.findall(r"```console\n(.*?)```", GUIDE, re.DOTALL)),
)
NAME = "shop.example.com"
COMPOSE = """services:
  web:
    build: .
    command: sh -c 'echo for sale >/data/index.html; exec python3 -m http.server -d /data 8000'
    ports: [8000]
    volumes: [data:/data]
volumes: {data: }
"""
DEPLOY = "podling deploy shop --kubeconfig shop.kubeconfig"


def follow(machines, authority):
    """Return what each command has printed."""
    token, printed = "", {}
    for place, line, shown in STEPS:
        machine = machines[place]
        if line.startswith("sudo "):
            for each in ("vm1", "vm2", "vm3"):
                machines[each].root(line.replace("sudo ", ""))
            continue
        if line.startswith("podling deploy"):
            shutil.copy(machines["vm1"].home / "shop.kubeconfig", machine.home)
        command = line.replace("TOKEN", token)
        command = command.replace("--acme-email $EMAIL", authority.options)
        # The copy of the volume takes a moment, and the reader takes longer.
        printed[line] = until(machine, command) if "--check" in line else machine(command)
        assert not missing_lines(shown, printed[line]), printed[line]
        token = [token, *re.findall(r"--token (\S+)", printed[line])][-1]
    return printed


def test_three_empty_machines_end_with_a_site_that_says_when_it_is_down(lan):
    machines = {"vm1": lan[1], "vm2": lan[2], "vm3": lan[3], "laptop": lan[4]}
    vm1, laptop = lan[1], lan[4]
    laptop(f"mkdir shop; printf %s {shlex.quote(COMPOSE)} >shop/compose.yaml")
    lan.switch.root("ip address add 192.168.77.200/24 dev switch")
    with (
        pebble.running(lan[9]) as authority,
        contextlib.closing(lan.switch.call(Inbox, "192.168.77.200")) as inbox,
    ):
        authority.serve(*machines.values())
        authority.point(NAME, *(lan[number].address for number in (1, 2, 3)))
        vm1.profile += f"; export REPOSITORY=repository WEBHOOK={inbox.url} HEARTBEAT={inbox.url}2"
        vm1("echo swordfish >secret")
        laptop.profile += f"; export CURL_CA_BUNDLE={pebble.ROOTS}"

        printed = follow(machines, authority)
        assert printed[f"curl -fsSL http://{NAME}"] == "for sale\n"
        until(vm1, "podling status", "the data survives")
        assert [each["test"] for each in inbox.messages] == [True] and inbox.beats

        laptop(f"touch shop/edit; {DEPLOY} && {DEPLOY} --down")
        assert f"web: https://{NAME}\n" in laptop(DEPLOY)
        assert authority.orders() == 1

        warned = laptop(f"{DEPLOY} --domain {NAME} --domain www.example.com")
        assert "www.example.com has no IPv4 address" in warned
        assert "https://www.example.com (once it has its certificate)" in warned
        alert = "+acme-certificate:domain.www.example.com"
        eventually(lambda: alert in inbox.told(), 240, lambda: str(inbox.told()))
        authority.point("www.example.com", vm1.address)
        until(laptop, "curl -fsS https://www.example.com", "for sale")
        assert authority.orders() == 2
