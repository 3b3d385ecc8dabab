"""The next step from the states that a leader's death, or a machine's return, leaves behind."""

from dataclasses import replace

import pytest

from podling.controlplane.controllers.storage.copies import destinations, plan
from podling.controlplane.controllers.storage.copies.disks import (
    Copied,
    Disk,
    DiskError,
    HolderError,
    InUse,
    Owned,
    Replica,
)
from podling.controlplane.controllers.storage.copies.groups import Host
from podling.controlplane.controllers.storage.copies.steps import (
    RETRY,
    Arrive,
    Attempt,
    Send,
    Write,
)
from podling.kube.objects.timestamps import format_time
from podling.kube.objects.volume_state import (
    FINALIZER,
    Directory,
    Request,
    State,
    Version,
)
from tests.controlplane.controllers.storage.copies.observed import NOW, group, seen
from tests.kube.objects.placed import VERSION

NEXT = Version(3, 5)
ARRIVING = {"state": State.ARRIVING, "target": "b"}
COMPLETE = {"state": State.COMPLETE}
CLOSED = {"state": State.CLOSED, "target": "b", "since": NOW - 5}
RECOVER = {"request": Request.RECOVER}
FINAL_SYNC = {"request": Request.FINAL_SYNC}
NEW = {"state": State.NEW}
SILENT = DiskError("it does not answer")


def pod(node="a", age=100, **metadata):
    metadata |= {"name": "db", "creationTimestamp": format_time(NOW - age)}
    return {"metadata": metadata, "spec": {"nodeName": node, "containers": []}}


def evicted(grace=0):
    return pod(deletionTimestamp="x", deletionGracePeriodSeconds=grace, finalizers=[FINALIZER])


def states(write):
    return [(each.state, each.target) for each in write.records.values()]


def assert_given_up(write, why):
    assert why in write.failure and not write.owner
    assert states(write) == [("open", "")] * 2


@pytest.mark.parametrize(("off", "node_runs"), [("", True), ("", False), ("a", True)])
def test_the_old_directory_may_be_deleted_only_if_its_node_ran_throughout_the_move(off, node_runs):
    step = plan.decide(group(ARRIVING), seen(off=off, node_runs=node_runs))
    assert (step.node, step.arrivals["w"].folder) == ("b", "local.podling.io/b/w")

    write = step.then({"v": NEXT, "w": NEXT})

    moved = write.records["w"]
    assert (write.owner, moved.version, moved.generation, moved.holder) == ("b", NEXT, 4, "")
    assert moved.handed_over == (VERSION if node_runs and not off else None)


def test_a_move_that_fails_in_its_last_step_makes_the_volume_usable_on_its_old_node_again():
    write = plan.decide(group(ARRIVING), seen()).then(SILENT)
    assert_given_up(write, "does not answer")
    assert (write.records["v"].holder, write.records["v"].generation) == ("", 4)


@pytest.mark.parametrize(
    ("facts", "disks"),
    [
        ({"partners": {"u": "b"}}, seen()),
        ({"is_member": False}, seen(off="a")),
        ({}, seen(off="a")),
        ({}, seen(exists=False)),
    ],
)
def test_the_last_step_of_a_move_is_retried_if_the_move_cannot_be_cancelled(facts, disks):
    write = plan.decide(group(ARRIVING, **facts), disks).then(SILENT)
    assert (states(write), write.failure) == ([("arriving", "b")] * 2, "")
    assert write.records["v"].holder == "b"


@pytest.mark.parametrize("off", ["", "a"])
def test_a_volume_stays_if_the_move_of_another_volume_of_its_pod_was_cancelled(off):
    assert_given_up(plan.decide(group({}, ARRIVING), seen(off=off)), "was interrupted")


def test_a_move_is_cancelled_if_its_target_machine_is_removed():
    assert_given_up(plan.decide(group(ARRIVING, hosts={"c": Host()}), seen()), "was removed")


def test_a_move_finishes_only_once_all_of_its_volumes_are_annotated_as_arriving():
    write = plan.decide(group(ARRIVING, COMPLETE | {"target": "b"}), seen())
    assert states(write) == [("arriving", "b")] * 2
    write = plan.decide(group(ARRIVING, {}, is_member=False), seen(off="a"))
    assert states(write) == [("arriving", "b")] * 2


def test_a_machine_that_rejoins_during_a_recovery_keeps_its_volumes():
    recovering = group(ARRIVING | RECOVER)
    assert plan.decide(recovering, seen(off="a")) == Write(wait=1)
    assert_given_up(plan.decide(recovering, seen(closed=2)), "has the volume again")


def test_a_recovery_first_stops_the_pods_that_still_use_the_damaged_directory():
    recovering = group(ARRIVING | RECOVER, pods=(pod(),))
    assert plan.decide(recovering, seen(exists=False, is_used=True)).stop == [pod()]
    assert isinstance(plan.decide(recovering, seen(exists=False)), Arrive)


def test_a_recovery_uses_the_newest_copy_and_skips_a_volume_that_has_none():
    lost = group(RECOVER, {"holder": "c", "moment": NOW - 40}, is_member=False)
    assert states(plan.decide(lost, seen(off="a"))) == [("arriving", "b")] * 2
    assert [*plan.decide(lost, seen(off="a", copies="v")).records] == ["v"]
    assert "copy on b has disappeared" in plan.decide(lost, seen(off="a", copies="")).failure
    assert "is not ready" in plan.decide(lost, seen(off="ab")).failure
    assert "no copy" in plan.decide(replace(lost, hosts={}), seen(off="a")).failure


def test_a_removed_machine_s_volumes_start_elsewhere_only_if_their_copies_have_all_writes():
    write = plan.decide(group(COMPLETE, is_member=False), seen(off="a"))
    assert states(write) == [("arriving", "b")] * 2
    assert not plan.decide(group(COMPLETE, {}, is_member=False), seen(off="a")).records
    assert not plan.decide(group(COMPLETE), seen(off="a")).records


def test_a_volume_copied_at_shutdown_cannot_be_mounted_until_its_node_runs_again():
    assert not plan.decide(group(COMPLETE), seen(node_runs=False)).records
    assert states(plan.decide(group(COMPLETE), seen())) == [("open", "")] * 2
    moved = group(COMPLETE | {"request": Request.MOVE, "destination": "x"})
    assert states(plan.decide(moved, seen(off="a"))) == [("complete", "")] * 2


def test_draining_a_machine_that_is_down_lets_its_pods_be_deleted_and_moves_no_volume():
    drained = group(COMPLETE | {"request": Request.FINAL_SYNC}, pods=(evicted(),))
    assert plan.decide(drained, seen(off="a")) == Write(release=[evicted()])


def test_a_volume_is_marked_unusable_if_its_copy_is_newer_than_its_directory():
    disks = seen()
    disks.disks["c"] = Disk(copies={"w": Replica(7, "id", Version(2, 6))})
    assert states(plan.decide(group({}), disks)) == [("open", ""), ("unfit", "")]


def test_a_volume_is_not_copied_while_another_volume_of_its_pod_is_damaged():
    disks, due = seen(closed=0), {"tried": 0}
    assert isinstance(plan.decide(group(due), disks), Send)
    disks.disks["a"].owned["local.podling.io/a/w"] = Owned(Directory(None, exists=False))
    unfit = {"state": State.UNFIT, "problem": "its directory is missing"}
    assert plan.decide(group(due, unfit), disks) == Write(wait=RETRY)


def test_a_copy_counts_as_having_all_writes_only_if_no_pod_could_mount_its_volume():
    def copied(fields, **facts):
        step = plan.decide(group(fields, **facts), seen())
        folders = [each.folder for each in step.order.sources]
        outcome = Copied(dict.fromkeys(folders, VERSION), dict.fromkeys(folders, 1), 2)
        noted = step.then(Attempt(NOW, 5, outcome)).records["v"]
        return step.order.sources[0].closed, noted.state, noted.moment

    assert copied({"tried": 0}) == (0, "open", NOW + 2)
    assert copied(CLOSED, pods=(evicted(),)) == (3, "complete", NOW + 2)


@pytest.mark.parametrize(
    ("error", "seconds", "grace", "waits"),
    [(InUse, 10, 0, True), (InUse, 99, 300, True), (InUse, 99, 0, False), (DiskError, 1, 9, False)],
)
def test_a_move_waits_for_a_volume_in_use_only_while_its_pods_may_still_be_stopping(
    error, seconds, grace, waits
):
    step = plan.decide(group(CLOSED, pods=(evicted(grace),)), seen())
    write = step.then(Attempt(NOW + seconds, 0, error("no")))
    assert (write.failure, [*write.release]) == (("", []) if waits else ("no", [evicted(grace)]))


def test_a_move_bars_new_pods_from_all_its_volumes_before_it_sends_the_last_changes():
    write = plan.decide(group(CLOSED, {}, pods=(evicted(),)), seen())
    assert states(write) == [("closed", "b")] * 2


@pytest.mark.parametrize(("error", "state"), [(DiskError, "closed"), (HolderError, "open")])
def test_a_move_continues_after_its_first_transfer_fails_unless_the_target_is_at_fault(
    error, state
):
    step = plan.decide(group({"request": Request.EVACUATE}, pods=(pod(),)), seen())
    assert (step.order.is_optional, step.order.interval) == (True, 0)
    noted = step.then(Attempt(NOW, 1, error("no"))).records["v"]
    assert (noted.state, noted.problem) == (state, "")


@pytest.mark.parametrize(("node", "age", "is_stopped"), [("c", 100, 1), ("c", 1, 0), ("", 100, 0)])
def test_a_pod_scheduled_to_the_former_node_of_a_moved_volume_is_replaced(node, age, is_stopped):
    moved = group({"arrived": NOW - 50}, pods=(pod(node, age),))
    assert len([*plan.decide(moved, seen()).stop]) == is_stopped


@pytest.mark.parametrize(
    ("fields", "seconds"),
    [
        ({"took": 2}, 21),
        ({"took": 28, "tried": NOW - 28}, 5),
        ({"took": 8, "problem": "too much changes"}, 7),
        ({"took": 45, "tried": NOW - 46, "problem": "too much changes"}, 29),
        ({"took": 45, "tried": NOW - 80, "problem": "it is full", "refused": "b"}, 10),
        ({"took": 8, "problem": "it is full", "refused": "b"}, 7),
        ({"tried": NOW + 3600}, 0),
    ],
)
def test_the_time_of_the_next_copy_depends_on_the_duration_and_result_of_the_last_attempt(
    fields, seconds
):
    step = plan.decide(group(fields), seen())
    assert step == Write(wait=seconds) if seconds else isinstance(step, Send)


@pytest.mark.parametrize(
    "worse", [Host(is_cordoned=True), Host(has_control_plane=False), Host(has_sibling=True)]
)
def test_a_first_copy_prefers_an_uncordoned_machine_of_the_control_plane(worse):
    new = group({"holder": ""}, hosts={"b": worse, "c": Host()})
    assert destinations.for_copy(new, seen(copies="")) == "c"
    assert destinations.for_copy(group({}, hosts=new.hosts), seen()) == "b"


def test_a_move_finishes_only_on_a_machine_that_has_the_last_writes_of_all_volumes():
    ready = COMPLETE | {"request": Request.EVACUATE, "target": "b"}
    assert states(plan.decide(group(ready), seen(off="a"))) == [("arriving", "b")] * 2
    disks = seen()
    disks.disks["c"] = disks.disks["b"]
    assert plan.decide(group(ready, ready | {"holder": "c"}), disks).order.holder == "b"


def test_no_volume_moves_until_the_last_writes_of_all_volumes_of_its_pod_are_copied():
    asked = {"request": Request.MOVE, "destination": "b"}
    half_done = group(COMPLETE | asked | {"target": "b"}, CLOSED | asked)
    step = plan.decide(half_done, seen())
    assert isinstance(step, Send) and [each.closed for each in step.order.sources] == [3, 3]
    assert "a is not ready" in plan.decide(half_done, seen(off="a")).failure
    not_begun = group(COMPLETE | asked, asked)
    assert "a is not ready" in plan.decide(not_begun, seen(off="a")).failure


def test_a_volume_can_leave_a_machine_that_is_down_only_if_its_copy_has_all_writes():
    asked = {"request": Request.MOVE, "destination": "b"}
    write = plan.decide(group(COMPLETE | asked), seen(off="a"))
    assert states(write) == [("complete", "b")] * 2
    assert_given_up(plan.decide(group(asked), seen(off="a")), "a is not ready")
    assert_given_up(plan.decide(group(asked | CLOSED), seen(off="a")), "a is not ready")
    assert_given_up(plan.decide(group(asked | CLOSED), seen(off="b")), "b is not ready")


@pytest.mark.parametrize(
    "copy", [Replica(7, "other", Version(9, 9)), Replica(7, "id", Version(2, 4))]
)
def test_an_outdated_or_unrelated_copy_does_not_count_as_the_volume_s_current_copy(copy):
    disks = seen()
    disks.disks["b"] = Disk(copies={"v": copy, "w": copy})
    write = plan.decide(group(COMPLETE), disks)
    assert [(each.state, each.holder) for each in write.records.values()] == [("open", "")] * 2


@pytest.mark.parametrize(
    ("pods", "is_changing"),
    [
        ([evicted()], True),
        ([pod("c", age=40)], True),
        ([evicted() | {"spec": {"nodeName": "c"}}], False),
        ([pod(finalizers=[FINALIZER]), pod(deletionTimestamp="x")], False),
    ],
)
def test_between_copies_a_volume_needs_work_only_if_a_pod_is_evicted_or_on_the_wrong_node(
    pods, is_changing
):
    moved = group({"arrived": NOW - 50}, pods=tuple(pods))
    assert plan.is_urgent(moved) == is_changing


def test_a_drain_stops_no_pod_that_was_not_evicted():
    assert plan.decide(group(CLOSED, pods=(evicted(), pod())), seen()) == Write(wait=1)
    asked = group(CLOSED | {"request": Request.EVACUATE}, pods=(pod(), pod("")))
    assert plan.decide(asked, seen()).stop == [pod()]


def test_the_status_of_a_new_volume_says_why_its_machine_does_not_answer():
    disks = replace(seen(off="a"), errors={"a": "upgrade it"})
    write = plan.decide(group({"state": State.NEW, "holder": ""}, {}), disks)
    assert {name: each.problem for name, each in write.records.items()} == {"v": "upgrade it"}


def test_volumes_that_share_a_pod_are_all_copied_as_soon_as_one_is_due():
    assert isinstance(plan.decide(group({}, {"tried": 0}), seen()), Send)


def test_a_copy_that_has_disappeared_is_removed_from_the_status_of_its_volume():
    lost = plan.decide(group({}), seen(copies="v")).records["w"]
    assert (lost.holder, lost.moment) == ("", 0)


def test_after_a_restore_a_volume_of_a_missing_machine_is_linked_to_its_newest_copy():
    disks = seen(off="a")
    disks.disks["b"] = Disk(copies={"v": Replica(6, "old", NEXT)}, moments={"v": 10})
    disks.disks["c"] = Disk(copies={"v": Replica(6, "new", VERSION)}, moments={"v": 20})
    for known in ({"holder": "", "moment": 0}, {"holder": "b", "moment": 10}):
        restored = group(NEW | known, is_member=False)
        found = plan.decide(restored, disks).records["v"]
        assert (found.holder, found.identity, found.version) == ("c", "new", VERSION)
        assert (found.moment, found.generation) == (20, NOW)
    assert plan.decide(group(NEW), seen()).records == {"v": None, "w": None}


def test_a_volume_stays_in_the_state_new_until_its_machine_has_registered_its_directory():
    step = plan.decide(group(NEW | {"holder": ""}), seen())
    assert states(step.then(None)) == [("open", "")] * 2
    assert states(step.then(SILENT)) == [("new", "")] * 2


def test_the_copy_at_shutdown_bars_new_pods_from_the_volumes_and_then_sends_the_last_writes():
    stopped = seen(node_runs=False)
    assert states(plan.decide(group(FINAL_SYNC), stopped)) == [("closed", "")] * 2
    step = plan.decide(group(FINAL_SYNC | {"state": State.CLOSED}), stopped)
    assert [each.closed for each in step.order.sources] == [3, 3]
    assert (step.order.is_optional, step.order.interval) == (False, 0)
    folders = [each.folder for each in step.order.sources]
    outcome = Copied(dict.fromkeys(folders, VERSION), dict.fromkeys(folders, 1), 2)
    assert states(step.then(Attempt(NOW, 1, outcome))) == [("complete", "")] * 2
    assert_given_up(step.then(Attempt(NOW, 1, SILENT)), "does not answer")
    assert plan.decide(group(FINAL_SYNC | COMPLETE), stopped) == Write(wait=1)
    assert states(plan.decide(group(FINAL_SYNC | COMPLETE), seen())) == [("open", "")] * 2


def test_the_copy_at_shutdown_fails_if_the_volume_is_damaged_or_has_no_reachable_copy():
    stopped = seen(node_runs=False)
    assert_given_up(plan.decide(group(FINAL_SYNC | {"holder": ""}), stopped), "has no copy")
    assert_given_up(
        plan.decide(group(FINAL_SYNC), seen(node_runs=False, off="b")), "b is not ready"
    )
    unfit = group(FINAL_SYNC | {"state": State.UNFIT, "problem": "its directory is missing"})
    assert "has no copy" in plan.decide(unfit, seen(node_runs=False, exists=False)).failure


def mixed(**of_w):
    """Return what is seen if only the directory of w differs from that of v."""
    disks, folder = seen(), "local.podling.io/a/w"
    disks.disks["a"].owned[folder] = seen(**of_w).disks["a"].owned[folder]
    return disks


def test_the_status_of_a_volume_says_where_its_copy_went_or_why_copying_failed():
    step = plan.decide(group({"holder": "", "tried": 0, "problem": "old"}), seen(copies=""))
    folders = [each.folder for each in step.order.sources]
    outcome = Copied(dict.fromkeys(folders, Version(2, 9)), dict.fromkeys(folders, 1), 2)
    noted = step.then(Attempt(NOW, 5, outcome)).records["v"]
    assert (noted.holder, noted.version, noted.problem) == (step.order.holder, Version(2, 9), "")
    noted = step.then(Attempt(NOW, 5, HolderError("full"))).records["v"]
    assert (noted.holder, noted.problem, noted.refused) == ("", "full", step.order.holder)


def test_a_move_that_fails_in_its_last_step_reports_why_and_stops_relying_on_the_copy():
    noted = plan.decide(group(ARRIVING), seen()).then(SILENT).records["v"]
    assert (noted.failure, noted.moment) == ("it does not answer", 0)


def test_a_recovery_is_refused_while_the_machine_of_a_volume_may_still_have_its_data():
    assert_given_up(plan.decide(group(RECOVER), seen()), "is a member")
    assert_given_up(plan.decide(group(RECOVER), seen(off="a")), "is a member")
    assert states(plan.decide(group(RECOVER), mixed(exists=False))) == [("arriving", "b")] * 2


def test_a_move_does_not_finish_while_one_of_its_volumes_is_mountable_or_in_use():
    assert_given_up(plan.decide(group(ARRIVING), mixed(closed=2)), "has the volume again")
    assert plan.decide(group(ARRIVING, pods=(pod(),)), mixed(is_used=True)).stop == [pod()]


def test_a_recovery_does_not_move_a_volume_of_which_the_target_has_no_copy():
    step = plan.decide(group(ARRIVING, {}, is_member=False), seen(off="a", copies="v"))
    assert [*step.arrivals] == [*step.then({"v": NEXT}).records] == ["v"]


def test_the_old_directory_is_kept_after_a_move_if_pods_were_never_barred_from_it():
    step = plan.decide(group(ARRIVING, partners={"u": "b"}), seen(closed=2))
    assert step.then({"v": NEXT, "w": NEXT}).records["v"].handed_over is None


@pytest.mark.parametrize("other", [{"target": "b"}, {"state": State.CLOSED}])
def test_a_move_sends_the_last_changes_only_when_no_new_pod_can_mount_any_of_its_volumes(other):
    write = plan.decide(group(CLOSED, other, pods=(evicted(),)), seen())
    assert states(write) == [("closed", "b")] * 2


def test_a_move_goes_to_the_latest_requested_node_unless_the_volume_is_damaged():
    def asked(node, **fields):
        return group({"request": Request.MOVE, "destination": node} | fields)

    assert states(plan.decide(asked("c", **CLOSED), seen())) == [("closed", "c")] * 2
    write = plan.decide(asked("a"), seen())
    assert (states(write), write.failure) == ([("open", "")] * 2, "")
    unfit = asked("b", state=State.UNFIT, problem="its directory is missing")
    assert plan.decide(unfit, seen(exists=False)).failure == "its directory is missing"


def test_a_move_refuses_to_stop_a_pod_that_has_no_controller():
    asked = group({"request": Request.MOVE, "destination": "b"}, pods=(pod(),))
    assert_given_up(plan.decide(asked, seen()), "nothing would replace the pod db")
