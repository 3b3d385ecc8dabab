"""Alerts of three machines, whose webhook is on the switch between them."""

import contextlib
import json
import shlex

import pytest

from tests.inbox import Inbox
from tests.machines.lan import USER, Lan, until
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]

PATIENCE = 20


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_lost_machine_is_one_message_and_each_reports_a_lost_quorum(lan: Lan) -> None:
    machines = {each.name: each for each in lan.cluster("replica", "replica")}
    lan.switch.root("ip address add 192.168.77.200/24 dev switch")
    with contextlib.closing(lan.switch.call(Inbox, "192.168.77.200")) as inbox:

        def hears(count: int) -> list[str]:
            eventually(lambda: len(inbox.told()) >= count, 180, lambda: str(inbox.told()))
            return inbox.told()

        def beats() -> None:
            before = inbox.beats
            eventually(lambda: inbox.beats > before + 1, 120, lambda: str(inbox.told()))

        webhooks = [
            {"name": "chat", "url": inbox.url},
            {"name": "beat", "url": inbox.url, "is_heartbeat": True},
        ]
        settings = shlex.quote(json.dumps({"webhooks": webhooks, "patience": PATIENCE}))
        kubectl = "podling kubectl -n kube-system"
        lan[1].wait_until_well()
        lan[1](
            f"{kubectl} create secret generic podling-alerts --from-literal=alerts.json={settings}"
        )
        assert "delivered" in lan[2]("podling alert test")
        beats()

        holder = "get lease kube-controller-manager -o jsonpath={.spec.holderIdentity}"
        leader = machines.pop(lan[1](f"{kubectl} {holder}").removeprefix("replica-"))
        leader.power_off()
        assert hears(1) == [f"+machine-lost:{leader.name}"]
        leader.boot()
        leader("podling up")
        assert hears(2)[1:] == [f"-machine-lost:{leader.name}"], [
            each("podling status") for each in (leader, *machines.values())
        ]
        beats()

        for each in machines.values():
            each.power_off()
        assert hears(3)[2:] == ["+no-quorum:"]
        assert inbox.messages[-1]["sender"] == leader.name


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_status_names_the_machine_that_lacks_the_ports_of_the_web(lan: Lan) -> None:
    allow = "echo 80 >/proc/sys/net/ipv4/ip_unprivileged_port_start"
    lan[1].root(allow)
    first, second = lan.cluster("node")
    until(first, "podling status --check", "vm2 serves Ingresses on ports 10080 and 10443")
    assert first.run("podling status --check=all").returncode == 1
    second.root(allow)
    second("podling down; podling up")
    until(first, "podling status --check=all")
