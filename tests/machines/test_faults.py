"""Three machines under load: nothing acknowledged is lost, and one side of a cut goes on."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import podling
from podling.controlplane.store.machine import commands
from tests.machines.lan import USER, Lan, Machine, join_line
from tests.machines.leaders import leader_first
from tests.machines.register import Register
from tests.machines.removal import wait_until_locked_out
from tests.machines.workload import Workload
from tests.waiting import eventually

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def three(lan: Lan) -> list[Machine]:
    return lan.cluster("both", "both")


@pytest.mark.release
def test_the_cluster_survives_the_loss_of_its_leader(three: list[Machine]) -> None:
    lost, second, third = leader_first(three)
    register = Register(three)
    with register.under_load():
        register.is_written_from(*three)
        lost.power_off()
        register.is_written_from(second, third)
        lost.boot()
        lost("podling up")
        second(f"podling chaos kill replica-{second.name}")
        register.is_written_from(*three)


@pytest.mark.ci_root(only=["one-way"])
@pytest.mark.parametrize("how", ["", "--one-way"], ids=["both-ways", "one-way"])
def test_only_the_larger_side_of_a_cut_accepts_writes(three: list[Machine], how: str) -> None:
    register = Register(three, pause=0.25)  # Each write goes to all the watches of every pod.
    workload = Workload(three)
    with register.under_load():
        alone, *rest = leader_first(three)
        alone(f"podling chaos cut {rest[0].name} {rest[1].name} {how}")
        register.fails_from(alone)
        written = register.written[alone]
        register.is_written_from(*rest)
        assert "no API server has a quorum" in alone("podling status")
        assert f"{alone.name} does not answer" in rest[0]("podling status")
        workload.answers_among(alone)
        workload.answers_among(*rest)
        workload.follows_the_api_on(*rest)
        assert register.written[alone] == written
        alone(f"podling chaos heal {rest[0].name} {rest[1].name}" if how else "podling chaos heal")
        register.is_written_from(*three)
        assert "NFQUEUE" not in alone("iptables -t mangle -S")
        three[0].wait_until_well()
        three[0]("podling kubectl delete pods --all")  # Some may have moved by now.
        workload.runs_on(*three)
        workload.answers_among(*three)


@pytest.mark.release
def test_every_machine_writes_over_slow_and_broken_links(three: list[Machine]) -> None:
    leader, second, third = leader_first(three)
    register = Register(three)
    with register.under_load():
        leader(f"podling chaos cut {second.name}")
        register.is_written_from(*three)
        assert f"{leader.name} cannot reach {second.name}" in third("podling status")
        leader(f"podling chaos delay {second.name} {third.name} --by 40ms")
        reports = {m["machine"]["name"]: m["report"] for m in third.status()["machines"]}
        assert reports[third.name]["links"][leader.name]["round_trip"] >= 0.08
        leader(f"podling chaos delay {second.name} {third.name} --by 5ms --loss 5")
        register.is_written_from(*three)


@pytest.mark.release
def test_all_machines_reboot_at_once(three: list[Machine]) -> None:
    register, workload = Register(three), Workload(three)
    with register.under_load():
        register.is_written_from(*three)
        with ThreadPoolExecutor() as pool:
            list(pool.map(Machine.power_off, three))
        for machine in three:
            machine.boot()
            unit = machine("podling install").split()[1]
            machine(f"sed -n 's/^ExecStart=//p' {unit} | sh >supervisor.log 2>&1 &")
        register.is_written_from(*three)
        three[0].wait_until_well()
        workload.answers_among(*three)
        workload.follows_the_api_on(*three)
        three[0]("podling chaos kill replica-vm1")
        three[0].wait_until_well()
        three[0]("podling upgrade")
    three[0]("podling down")
    assert "supervise" not in three[0].run("cat /proc/[0-9]*/cmdline").stdout


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, USER], ids=["root", "user"], indirect=True)
def test_a_lost_machine_is_replaced_and_cannot_come_back(lan: Lan, three: list[Machine]) -> None:
    lost, second, third = three
    register, workload = Register([second, third]), Workload(three)
    with register.under_load():
        workload.follows_the_api_on(*three)
        lost.power_off()
        register.is_written_from(second, third)
        workload.answers_among(second, third)
        workload.follows_the_api_on(second, third)
        workload.runs_on(second, third)
        join = join_line(second("podling token create"))
        assert "podling machine remove" in lan[4].refuses(join)
        assert "another replica is down" in second.refuses("podling machine remove vm3")
        assert "volumes stay on the removed machine's disk" in second("podling machine remove vm1")
        lan[4](join)
        lost.boot()
        assert "vm1 was removed" in lost.refuses("podling up")
        wait_until_locked_out(lost, third)
        system_pods = "podling kubectl get pods -n kube-system"
        eventually(lambda: "vm1" not in third(system_pods), 90, lambda: third(system_pods))
        second.power_off()
        register.is_written_from(third)


@pytest.mark.release
def test_machines_are_upgraded_one_by_one_while_pods_run(three: list[Machine]) -> None:
    major, minor, _ = podling.__version__.split(".")
    newer = f"{major}.{int(minor) + 1}.0"
    three[0]("podling kubectl run stays --image=python --command -- sleep 1000")
    three[0]("podling kubectl wait --for=condition=Ready pod/stays --timeout=90s")
    container = "podling kubectl get pod stays -o jsonpath={..containerID}"
    before = three[0](container)
    leader, *followers = leader_first(three)
    for machine in three:
        machine(f"""echo '__version__ = "{newer}"' >new; mount --bind new {podling.__file__}""")
    assert f"3. {leader.name} (now {podling.__version__})" in leader("podling upgrade --plan")
    register = Register(three)
    with register.under_load():
        for machine in (*followers, leader):
            machine("podling upgrade")
            register.is_written_from(*three)
    plan = leader("podling upgrade --plan")
    assert f"every machine runs {newer}" in plan
    assert f"the cluster version is {commands.VERSION}, and stays" in plan
    assert three[0](container) == before
