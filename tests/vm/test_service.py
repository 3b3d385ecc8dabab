"""`podling install` under a real systemd, as a system service and as a user service."""

import pytest

from tests.vm.machine import PATIENCE
from tests.vm.service import diary_pod, installed

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]


@pytest.fixture(scope="module", params=["root", "ada"])
def service(machine, request):
    with installed(machine, request.param) as service:
        home = service.run("mkdir -p diaries && echo $HOME")
        machine.apply(
            diary_pod("web", {"hostPath": {"path": f"{home}/diaries"}}), user=service.user
        )
        wait_until_well(service)
        yield service


def wait_until_well(service):
    service.until("tail -1 diaries/web | grep started")
    service.until("podling status --check")
    assert service.state() == "active"
    groups = service.control_groups()
    assert groups
    assert all("/podling.service" in group for group in groups)


def test_it_starts_at_boot_after_a_power_cut(service):
    service.run(": >diaries/web && sync diaries/web diaries")
    service.machine.cut_power()
    service.machine.boot()
    wait_until_well(service)


@pytest.mark.parametrize("process", ["node-1-shim", "forkserver", "supervisor"])
def test_a_killed_process_comes_back(service, process):
    lock = f".podling/run/{process}.lock"
    pid = service.run(f"grep -o '[0-9]\\+' {lock} | head -1")
    service.run(f"kill -KILL {pid}")
    service.until(f"grep pid {lock} | grep -vw {pid}")
    wait_until_well(service)


def test_it_comes_back_after_all_its_processes_are_killed(service):
    service.run(f": >diaries/web && {service.systemctl} kill --signal=KILL podling")
    wait_until_well(service)


@pytest.mark.parametrize("by_systemctl", [True, False])
def test_stopping_ends_the_pods_in_order_and_leaves_nothing(service, by_systemctl):
    service.run(": >diaries/web")
    service.run(f"{service.systemctl} stop podling" if by_systemctl else "podling down")
    assert service.run("cat diaries/web") == "stopped"
    assert service.state() == "inactive"
    assert not service.control_groups()
    assert ".podling" not in service.run("cat /proc/mounts")

    up = f"podling up --timeout {PATIENCE}"
    service.run(f"{service.systemctl} start podling" if by_systemctl else up)
    wait_until_well(service)


def test_a_reboot_stops_the_pods_in_order_and_starts_them_again(service):
    service.run(": >diaries/web")
    service.machine.reboot()
    wait_until_well(service)
    assert service.run("cat diaries/web").split() == ["stopped", "started"]


def test_a_pod_that_exceeds_its_memory_limit_ends_alone(service):
    limits = {"limits": {"memory": "32Mi"}}
    greedy = diary_pod("greedy", {"emptyDir": {}}, command=["tail", "/dev/zero"], resources=limits)
    greedy["spec"]["restartPolicy"] = "Never"
    service.run(": >diaries/web")
    service.machine.apply(greedy, user=service.user)
    service.until("podling kubectl get pod greedy | grep OOMKilled")
    assert service.run("cat diaries/web") == ""
    assert service.state() == "active"
