"""Machines join at the same time, as cloud-init or Ansible has them do."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.machines.lan import Lan, join_line
from tests.waiting import eventually

pytestmark = pytest.mark.release


def test_two_replicas_join_at_once(lan: Lan) -> None:
    join = join_line(lan[1](f"podling up --advertise {lan[1].address}"))

    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine(join), [lan[2], lan[3]]))

    lan[3].wait_until_well()
    assert "survives the loss of 1 of its 3" in lan[3]("podling status")


def test_a_machine_whose_ports_are_not_open_yet_is_not_taken_for_a_firewall(lan: Lan) -> None:
    join = join_line(lan[1](f"podling up --advertise {lan[1].address}"))
    lan[1]("podling chaos kill node-vm1")

    assert "vm1 is down or still starting" in lan[2](f"{join} --role node")


def test_a_replica_waits_for_the_learner_before_it(lan: Lan) -> None:
    join = join_line(lan[1](f"podling up --advertise {lan[1].address} --nodes 0"))
    no_raft = "INPUT -p tcp -m multiport --ports 2380 -m length --length 200:65535 -j DROP"
    lan[2].root(f"iptables -A {no_raft}")
    with ThreadPoolExecutor() as pool:
        second = pool.submit(lan[2], f"{join} --role replica")
        status = partial(lan[1], "podling status")
        eventually(lambda: "the replica on vm2 does not serve" in status(), 90, status)
        third = pool.submit(lan[3], f"{join} --role replica >said 2>&1")
        said = (lan[3].home / "said").read_text
        eventually(lambda: "waiting for the replica at 192.168.77.2" in said(), 90, said)
        lan[2].root(f"iptables -D {no_raft}")
        second.result(), third.result()

    lan[3].wait_until_well()
