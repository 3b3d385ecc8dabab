"""A cluster that an ordinary user starts from a shell, under a real systemd."""

import pytest

from tests.vm.machine import PATIENCE
from tests.vm.service import diary_pod

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]


def test_pods_with_subordinate_ids_get_cgroups_from_the_users_systemd(machine):
    machine.run("loginctl enable-linger ada")
    machine.until("test -S /run/user/$(id -u)/bus", "ada")
    up = f"podling up --replicas 1 --nodes 1 --timeout {PATIENCE}"
    try:
        machine.run(f"env -u XDG_RUNTIME_DIR -u DBUS_SESSION_BUS_ADDRESS {up}", "ada")
        command = ["sh", "-c", "chown 999 /mnt && exec tail /dev/zero"]
        limits = {"limits": {"memory": "32Mi"}}
        greedy = diary_pod("greedy", {"emptyDir": {}}, command=command, resources=limits)
        greedy["spec"]["restartPolicy"] = "Never"
        machine.apply(greedy, user="ada")
        machine.until("podling kubectl get pod greedy | grep -E 'OOMKilled|Error'", "ada")
        assert "OOMKilled" in machine.run("podling kubectl get pod greedy", "ada")
    finally:
        machine.run("podling down --purge", "ada")
