"""A strict cluster of an ordinary user, with the distribution's pasta and AppArmor."""

import pytest

from tests.vm import web
from tests.vm.machine import PATIENCE

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]


def test_pods_of_a_real_image_have_dns_and_services_without_root(machine):
    machine.run("apparmor_parser --replace /etc/apparmor.d/usr.bin.pas*")  # The boot loads none.
    machine.run("loginctl enable-linger ada")
    try:
        machine.run(f"podling up --strict --replicas 1 --nodes 1 --timeout {PATIENCE}", "ada")
        assert "(enforce)" in machine.run("ps -u ada -o label:40,comm | grep pas")
        web.deploy(machine, "ada")
        web.wait_for_page(machine, "ada")
        assert machine.run(web.in_pod("web", "id -u"), "ada") == "999"
        networks = machine.run("ps -o netns= 1 $(pgrep -f '^/bin/busybox httpd')").split()
        assert len(set(networks)) == 3
        machine.until("podling status --check", "ada")
    finally:
        machine.run("podling down --purge", "ada")
    machine.until("! pgrep -a 'pasta|passt|busybox'")
