"""What a run has replaced on its way, and which faults allow that."""

import pytest

from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.comparing.expectations import Expectations
from podling.tools.explore.observing import fields
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.history import History
from podling.tools.explore.observing.states import CLAIM, IDENTITY, PODS, Masking, Place, Snapshot
from podling.tools.explore.planning.schedules import Fault, Schedule, Write

WRITE = Write("patch", "sites", "default", "shop", 1)


def made(kind, uid="1", name="a", metadata=None, **content):
    metadata = {"namespace": "default", "name": name, "uid": uid} | (metadata or {})
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **content}


def pod_of(kind, uid, api_version="apps/v1", name="web", **labels):
    owner = {"apiVersion": api_version, "kind": kind, "name": name, "controller": True}
    return made("Pod", uid, f"pod-{uid}", {"ownerReferences": [owner], "labels": labels})


def played(*steps):
    """Return what is observed in a run, given the objects that exist after each step."""
    history = History()
    snapshot = Snapshot()
    existing = {}
    seen = []
    for objects in steps:
        history.mark()
        wanted = {each["metadata"]["uid"]: each for each in objects}
        writes = [(existing[uid], None) for uid in existing if uid not in wanted]
        writes += [(existing.get(uid), it) for uid, it in wanted.items() if it != existing.get(uid)]
        touched = set()
        for old, new in writes:
            obj = new or old
            values = None
            if not fields.is_derived(obj):
                values = new and fields.of(new)
                touched.add(Key.of(obj))
                snapshot.before.setdefault(Key.of(obj), None)
                snapshot.now[Key.of(obj)] = values
            history.note(old, new, values)
        existing = wanted
        seen.append(Observation(snapshot.copy(), [], touched, 0, history.copy()))
    return seen


def unmet(usual, actual, schedule=None, others=()):
    """Judge the last step of a run. Both are lists of steps, without the operator's start."""
    baseline = Baseline([played([], *each) for each in (usual, *(others or (usual, usual)))])
    last = played([], *actual)[-1]
    found = Expectations(baseline, schedule).unmet(len(actual), last.snapshot, last.history)
    return [f"{key.kind} {dotted(path)} {change}" for (key, path), change, *_ in found]


KEEPING = [[made(CLAIM)], [made(CLAIM)]]
REPLACING = [[made(CLAIM)], [made(CLAIM, "2")]]
STAYING = [[pod_of("StatefulSet", "1")]] * 2
RESTARTING = [[pod_of("StatefulSet", "1")], [pod_of("StatefulSet", "2")]]


def test_an_object_must_be_replaced_if_and_only_if_it_is_without_faults():
    assert unmet(KEEPING, KEEPING) == unmet(REPLACING, REPLACING) == []
    assert unmet(KEEPING, REPLACING) == [f"{CLAIM} metadata.uid replaced"]
    assert unmet(REPLACING, KEEPING) == [f"{CLAIM} metadata.uid kept"]


@pytest.mark.parametrize("actual", [KEEPING, REPLACING])
def test_what_only_some_runs_without_faults_replace_may_go_either_way(actual):
    assert unmet(KEEPING, actual, others=[REPLACING, KEEPING]) == []


def test_a_deleted_object_is_missing_and_nothing_more():
    assert unmet(REPLACING, [[made(CLAIM)], []]) == [f"{CLAIM}  missing"]


@pytest.mark.parametrize(("kind", "is_reported"), [("Secret", False), (CLAIM, True)])
def test_an_operator_may_renew_what_it_makes_at_its_start_except_a_claim(kind, is_reported):
    baseline = Baseline([played([made(kind)], [made(kind)])] * 3)
    last = played([made(kind)], [made(kind, "2")])[-1]
    assert bool(baseline.replaced_places(1, last.snapshot, last.history)) == is_reported


@pytest.mark.parametrize(
    ("content", "uid", "expected"),
    [
        (lambda value: {"data": {"a": value}}, "1", ["Secret data.a replaced"]),
        (lambda value: {"data": {"a": value}}, "2", ["Secret metadata.uid replaced"]),
        (lambda value: {"status": {"a": value}}, "1", []),
        (lambda value: {"metadata": {"labels": {"a": value}}}, "1", []),
    ],
)
def test_a_generated_value_must_last_unless_it_is_a_record(content, uid, expected):
    usual, *others = ([[made("Secret", **content(value))]] * 2 for value in "abc")
    actual = [[made("Secret", **content("d"))], [made("Secret", uid, **content("e"))]]
    assert unmet(usual, actual, others=others) == expected


@pytest.mark.parametrize(
    ("schedule", "is_allowed"),
    [
        (None, False),
        (Schedule(2, Fault.CRASH, WRITE), True),
        (Schedule(3, Fault.CRASH, WRITE), False),
        (Schedule(2, Fault.RESTART), False),
    ],
)
def test_only_the_work_of_an_interrupted_step_may_be_repeated_later(schedule, is_allowed):
    usual = [*REPLACING, [made(CLAIM, "2")]]
    actual = [*REPLACING, [made(CLAIM, "3")]]
    assert unmet(usual, actual, schedule) == (
        [] if is_allowed else [f"{CLAIM} metadata.uid replaced"]
    )


def test_a_restart_after_a_step_must_not_replace_again_what_the_step_has_replaced():
    restart = Schedule(2, Fault.RESTART)
    assert unmet(REPLACING, KEEPING, restart) == []
    assert unmet(REPLACING, REPLACING, restart) == [f"{CLAIM} metadata.uid replaced"]
    assert unmet(RESTARTING, STAYING, Schedule(1, Fault.RESTART)) == ["StatefulSet <pods> kept"]


def test_an_old_view_may_restart_pods_but_not_replace_objects():
    old_view = Schedule(1, Fault.OLD_VIEW, WRITE, later_steps=1)
    assert unmet(STAYING, RESTARTING, old_view) == []
    assert unmet(STAYING, RESTARTING, Schedule(2, Fault.RESTART)) == ["StatefulSet <pods> replaced"]
    assert unmet(KEEPING, REPLACING, old_view) == [f"{CLAIM} metadata.uid replaced"]


@pytest.mark.parametrize("kind", ["Pod", "Job", "Secret"])
def test_an_interrupted_step_may_run_its_pods_and_jobs_once_more(kind):
    usual = [[made(kind)]] * 2
    found = unmet(usual, [[made(kind)], [made(kind, "2")]], Schedule(1, Fault.CRASH, WRITE))
    assert found == (["Secret metadata.uid replaced"] if kind == "Secret" else [])


@pytest.mark.parametrize(
    ("kind", "expected"), [("Secret", []), (CLAIM, [f"{CLAIM} metadata.uid kept"])]
)
def test_a_missed_deletion_and_creation_must_renew_only_claims(kind, expected):
    usual = [[made(kind)], [], [made(kind, "2")]]
    outage = Schedule(2, Fault.OUTAGE, later_steps=1)
    assert unmet(usual, [[made(kind)]] * 3, outage) == expected
    assert unmet(usual, [[made(kind)], [made(kind)], [made(kind, "2")]], outage) == []


def test_what_only_a_missed_step_creates_may_be_missing_but_not_lost():
    outage = Schedule(1, Fault.OUTAGE, later_steps=1)
    missing = [f"{CLAIM}  missing"]
    assert unmet(KEEPING, [[], []], outage) == []
    assert unmet(KEEPING, [[made(CLAIM)], []], outage) == missing
    assert unmet(REPLACING, [[], []], outage) == missing
    assert unmet(KEEPING, [[], []], Schedule(1, Fault.CRASH, WRITE)) == missing
    assert unmet(KEEPING, [[], []], Schedule(1, Fault.OLD_VIEW, WRITE, later_steps=1)) == missing


@pytest.mark.parametrize(
    ("schedule", "paths"),
    [
        (Schedule(1, Fault.OUTAGE, later_steps=1), ["spec.a"]),
        (
            Schedule(1, Fault.OUTAGE, WRITE, later_steps=1),
            ["metadata.labels.a", "spec.a", "status.a"],
        ),
    ],
)
def test_after_two_missed_steps_only_the_spec_must_be_the_same(schedule, paths):
    usual, actual = (
        [[], [made("Site", metadata={"labels": value}, spec=value, status=value)]]
        for value in ({"a": "x"}, {"a": "y"})
    )
    assert sorted(unmet(usual, actual, schedule)) == [f"Site {each} different" for each in paths]


@pytest.mark.parametrize(
    ("kind", "options", "workload"),
    [
        ("DaemonSet", {}, "DaemonSet"),
        ("ReplicaSet", {}, "ReplicaSet"),
        ("ReplicaSet", {"name": "web-7f", "pod-template-hash": "7f"}, "Deployment"),
        ("StatefulSet", {"api_version": "example.com/v1"}, None),
        ("Deployment", {}, None),
    ],
)
def test_a_new_pod_in_place_of_an_old_one_restarts_a_built_in_workload(kind, options, workload):
    last = played([pod_of(kind, "1", **options)], [pod_of(kind, "2", **options)])[-1]
    expected = {Place(Key(workload, "apps", "default", "web"), PODS)} if workload else set()
    assert last.history.replaced_places(Masking({})) == expected


@pytest.mark.parametrize(
    ("kind", "name", "namespace", "phase", "is_replaced"),
    [
        ("Secret", "a", "default", "Running", True),
        ("Secret", "a", "default", "Pending", False),
        ("Secret", "b", "default", "Running", False),
        ("Secret", "a", "other", "Running", False),
        ("ConfigMap", "a", "default", "Running", False),
    ],
)
def test_a_new_secret_may_be_made_again_until_a_pod_runs_with_it(
    kind, name, namespace, phase, is_replaced
):
    spec = {"volumes": [{"source": name}]}
    user = made("Pod", "p", "p", {"namespace": namespace}, spec=spec, status={"phase": phase})
    history = History()
    history.note(None, made(kind), {("data",): "old"})
    history.note(None, user, None)
    history.note(made(kind), None, None)
    history.note(None, made(kind, "2"), {("data",): "new"})
    history.note(user, user, None)
    paths = {each.path for each in history.replaced_places(Masking({}))}
    assert paths == ({IDENTITY, ("data",)} if is_replaced else set())
