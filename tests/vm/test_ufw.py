"""Root's cluster behind ufw, which systemd starts at boot."""

import pytest

from tests.machines.firewalls import follow
from tests.vm import web
from tests.vm.machine import PATIENCE
from tests.vm.service import installed

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]


@pytest.fixture
def service(machine):
    with installed(machine, "root") as service:
        machine.run("ufw --force enable")
        yield service
        machine.run("ufw --force reset")


def test_the_printed_rules_give_pods_dns_and_services_after_a_reboot(machine, service):
    status, advice = machine.attempt("podling status --check")
    assert status == 1
    assert "ufw" in advice
    follow(machine.run, advice)
    web.deploy(machine, "root")
    web.wait_for_page(machine, "root")

    machine.reboot()

    assert "-P INPUT DROP" in machine.run("iptables -S INPUT")
    service.until("pgrep busybox")  # Polling with kubectl would slow the start down.
    web.wait_for_page(machine, "root")
    assert "not checked" not in machine.until("podling status --check")
