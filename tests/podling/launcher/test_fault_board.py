"""Which faults replace each other, how long each lasts, and who hears of them."""

import os
import signal
from dataclasses import replace

import pytest

from podling.cluster.state import faults
from podling.cluster.state.faults import BY_DRILL, CUT, EVERYBODY, ChaosError, Fault
from podling.launcher.fault_board import FAULTS_MAX, FaultBoard
from podling.launcher.forking import process_lock

LINK = Fault(CUT, "node-1", "node-2")
BACK = Fault(faults.DELAY, "node-2", "node-1")


@pytest.fixture
def board(served):
    return FaultBoard(served.layout)


def test_a_fault_replaces_only_one_of_the_same_link_or_disk(board):
    others = [
        replace(LINK, one_way=True),
        replace(BACK, one_way=True),
        replace(LINK, named=BY_DRILL),
        Fault(faults.SLOW_DISK, "replica-2"),
    ]
    later = [BACK, Fault(faults.FULL_DISK, "replica-1"), Fault(faults.LAG, "endpoints", delay=2)]
    earlier = [LINK, Fault(faults.SLOW_DISK, "replica-1"), Fault(faults.LAG, "endpoints", delay=1)]
    board.add([*earlier, *others])
    board.add(later)
    assert board.in_force() == [*others, *later]


def test_the_number_of_faults_is_limited(board):
    board.add([replace(LINK, peer=f"node-{n}") for n in range(FAULTS_MAX)])
    with pytest.raises(ChaosError, match="at most"):
        board.add([replace(LINK, peer=EVERYBODY)])


def test_a_fault_is_over_when_its_time_or_its_process_is(served, board):
    full = Fault(faults.FULL_DISK, "replica-1", until=1.0)
    held = Fault(CUT, "a", "b", processes=("link-fault-b",), until=1.0)
    with os.fdopen(process_lock.hold(served.layout.lock("link-fault-b"))):
        board.add([replace(LINK, until=1.0), full, held])
        assert board.in_force() == [held]
    assert board.remove(lambda _: True) == [full], "its replica must still be started"


def test_a_kill_is_over_once_the_process_was_started_even_if_it_has_ended_again(served, board):
    lock = served.layout.lock("node-1")
    lock.touch()
    kill = Fault(faults.KILL, "node-1", processes=("node-1",), since=100.0)
    board.add([kill])
    os.utime(lock, (99, 99))
    assert board.in_force() == [kill]
    os.utime(lock, (101, 101))
    assert not board.in_force()


def test_an_announcement_waits_for_each_process_that_can_read_it(served, stand_ins, board):
    layout = served.layout
    for name in ("node-1", "node-1-shim", "machine"):  # This shim has no handler.
        stand_ins.start(name)
        layout.fault_receipt(name).unlink()
    stand_ins.pause("node-1")
    receipt = layout.fault_receipt("replica-1")
    receipt.write_text("1")
    board.add([LINK])
    board.add([BACK])
    former = signal.signal(faults.SIGNAL, lambda *_: receipt.write_text("2"))
    try:
        with os.fdopen(process_lock.hold(layout.lock("replica-1"))):
            board.announce()
    finally:
        signal.signal(faults.SIGNAL, former)
    assert receipt.read_text() == str(faults.load(layout).serial)
    assert stand_ins.told_of_faults() == {"node-1"}


def test_a_filter_that_ends_at_once_is_reported_with_its_error(served, stand_ins, board):
    def crash(name):
        served.layout.log(name).write_text("2027 ERROR no iptables\n")
        stand_ins.kill(name)

    stand_ins.start("forkserver")
    stand_ins.on_start = crash
    board.add([LINK], faults.FaultFile(filters_packets=True))
    assert board.lacks_process()
    with pytest.raises(ChaosError, match=r"^2027 ERROR no iptables"):
        board.start_process()
    stand_ins.start(faults.PROCESS)
    stand_ins.start("node-1")
    board.clear()
    assert not stand_ins.launcher.pid(faults.PROCESS) and not board.in_force()
    assert stand_ins.told_of_faults() == {"node-1"}
