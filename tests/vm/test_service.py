"""`podling install` under a real systemd, as a system service and as a user service."""

import pytest

from tests.vm.machine import PATIENCE
from tests.vm.service import diary_pod, installed

pytestmark = [pytest.mark.foreign("vm"), pytest.mark.timeout(4 * PATIENCE)]


@pytest.fixture(scope="module", params=["root", "ada"])
def service(machine, request):
    with installed(machine, request.param) as service:
        service.start_pod()
        yield service


def test_the_pod_outlives_a_killed_supervisor(service):
    pod = service.limited_process()
    service.kill_and_wait_for("supervisor")
    service.wait_until_well()
    assert service.limited_process() == pod


def test_it_starts_at_boot_after_a_power_cut(service):
    service.run(": >diaries/web && sync diaries/web diaries")
    service.machine.cut_power()
    service.machine.boot()
    service.wait_until_well()


@pytest.mark.parametrize("process", ["node-1-shim", "forkserver"])
def test_a_killed_process_comes_back(service, process):
    service.kill_and_wait_for(process)
    service.wait_until_well()


def test_it_comes_back_after_all_its_processes_are_killed(service):
    service.run(f": >diaries/web && {service.systemctl} kill --signal=KILL podling")
    service.wait_until_well()


@pytest.mark.parametrize("by_systemctl", [True, False])
def test_stopping_ends_the_pods_in_order_and_leaves_nothing(service, by_systemctl):
    service.run(": >diaries/web")
    service.run(f"{service.systemctl} stop podling" if by_systemctl else "podling down")
    service.assert_has_stopped()

    up = f"podling up --timeout {PATIENCE}"
    service.run(f"{service.systemctl} start podling" if by_systemctl else up)
    service.wait_until_well()


def test_a_reboot_stops_the_pods_in_order_and_starts_them_again(service):
    service.run(": >diaries/web")
    service.machine.reboot()
    service.wait_until_well()
    assert service.run("cat diaries/web").split() == ["stopped", "started"]


def test_a_pod_that_exceeds_its_memory_limit_ends_alone(service):
    limits = {"limits": {"memory": "32Mi"}}
    greedy = diary_pod("greedy", {"emptyDir": {}}, command=["tail", "/dev/zero"], resources=limits)
    greedy["spec"]["restartPolicy"] = "Never"
    service.run(": >diaries/web")
    service.machine.apply(greedy, user=service.user)
    service.until("podling kubectl get pod greedy | grep OOMKilled")
    assert service.run("cat diaries/web") == ""
    assert service.show("ActiveState") == "active"
