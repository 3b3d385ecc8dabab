"""What a baseline lets pass, and where each allowance ends."""

import pytest

from podling.tools.explore.comparing import children, problems
from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.comparing.expectations import Expectations
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.history import History
from podling.tools.explore.observing.journal import Request
from podling.tools.explore.observing.signals import Signal
from podling.tools.explore.observing.states import CLAIM, Difference, Place, Snapshot
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from tests.podling.tools.explore.observations import created, found, learned, site

SHOP = Key.of(site())
OTHER = Key.of(site("other"))
QUIET = Observation(Snapshot(), [], set(), 0)
WRITE = Write("patch", "sites", "default", "shop", 1)


def replacing(obj):
    history = History()
    old, new = (obj | {"metadata": obj["metadata"] | {"uid": uid}} for uid in "12")
    history.note(old, None, None)
    history.note(None, new, {})
    return history


def test_a_sign_in_which_a_later_step_ends_is_not_usual_before_that():
    ready, busy, failed = (Signal(text, False) for text in ("ready", "busy", "failed"))
    first = QUIET._replace(signals={ready}, refusals={"early"})
    last = QUIET._replace(signals={failed}, passing_signals={busy, failed}, refusals={"late"})
    baseline = Baseline([[first, QUIET, last]])
    assert baseline.usual_complaints(0) == {"ready", "busy", "early"}
    assert baseline.usual_complaints(2) == {"busy", "failed", "late"}


def test_the_operator_has_made_only_what_it_has_created():
    requests = [Request("patch", "sites", SHOP), Request("patch", "sites", OTHER, is_creation=True)]
    assert Baseline([[QUIET._replace(requests=requests)]]).made == [{OTHER}]


@pytest.mark.parametrize(
    ("values", "is_steady", "is_needed"),
    [
        ("aaa", True, True),
        ("abc", False, True),
        ("aba", False, False),
        ([1, 2, None], False, False),
    ],
)
def test_a_random_value_must_be_present_and_a_race_need_not(values, is_steady, is_needed):
    baseline = learned(*(created(site(spec={"a": each})) for each in values))
    assert baseline.is_steady(0, Place(SHOP, ("spec", "a"))) == is_steady
    assert bool(found(baseline, created(site()))) == is_needed


def test_expecting_another_run_leaves_the_baseline_as_it_was():
    small, large = (created(site(spec={"size": size})) for size in (1, 2))
    baseline = learned(small)
    other = baseline.with_expected_states([QUIET._replace(snapshot=large)])
    assert found(other, small) == found(baseline, large) == ["shop spec.size"]


@pytest.mark.parametrize(
    ("fault", "usual", "actual", "passes"),
    [
        (Fault.RESTART, {}, {"status": {"handler": 1}}, True),
        (None, {}, {"status": {"handler": 1}}, False),
        (Fault.RESTART, {"status": {"handler": 1}}, {}, False),
        (Fault.OUTAGE, {"status": {"handler": 1}}, {}, True),
        (Fault.OUTAGE, {}, {"status": {"declared": {"inner": 1}}}, False),
        (Fault.OUTAGE, {}, {"status": {"phase": "Failed"}}, False),
        (Fault.OUTAGE, {}, {"spec": {"handler": 1}}, False),
    ],
)
def test_an_undeclared_status_may_differ_only_if_other_handlers_ran(fault, usual, actual, passes):
    baseline = learned(created(site(**usual)))
    baseline.declared = {"Site": {"declared"}}
    expectations = Expectations(baseline, fault and Schedule(0, fault))
    assert bool(expectations.unmet(0, created(site(**actual)), History())) != passes
    assert bool(baseline.excused) == passes


@pytest.mark.parametrize(
    ("kind", "is_own", "counts"),
    [("Secret", False, 1), ("Secret", True, 0), (CLAIM, True, 1), ("ReplicaSet", False, 0)],
)
def test_an_operator_may_replace_its_own_objects_except_claims(kind, is_own, counts):
    obj = site(kind=kind, spec={"replicas": 0})
    baseline = Baseline([[Observation(created(obj), [], {Key.of(obj)} if is_own else set(), 0)]])
    assert len(baseline.replaced_places(0, created(obj), replacing(obj))) == counts


@pytest.mark.parametrize(
    "schedule",
    [
        Schedule(2, Fault.CRASH, WRITE),
        Schedule(2, Fault.RESTART),
        Schedule(1, Fault.OUTAGE, later_steps=1),
    ],
)
def test_what_a_later_step_replaces_may_not_be_replaced_sooner(schedule):
    job = site(kind="Job")
    calm = QUIET._replace(snapshot=created(job))
    last = calm._replace(touched={Key.of(job)}, history=replacing(job))
    expectations = Expectations(Baseline([[calm, calm, calm, last]]), schedule)
    assert not expectations.unmet(3, created(job), last.history)
    unmet = expectations.unmet(2, created(job | {"spec": {"a": 1}}), last.history)
    assert [each.change for each in unmet] == ["different", "replaced"]


@pytest.mark.parametrize("fault", [Fault.OUTAGE, Fault.RESTART, Fault.OLD_VIEW])
def test_writes_that_any_operator_would_omit_do_not_merge_findings(fault):
    schedule = Schedule(1, fault, WRITE if fault is Fault.OLD_VIEW else None)
    assert problems.find_divergence(schedule, [WRITE], []) == (None, set())


@pytest.mark.parametrize(
    ("schedule", "origins", "count"),
    [
        (Schedule(1, Fault.TRIAL, trial="drift"), {"a"}, 1),
        (Schedule(1, Fault.TRIAL, trial="drift"), set(), 2),
        (Schedule(1, Fault.RESTART), {"a"}, 2),
    ],
)
def test_without_a_fault_a_common_origin_makes_two_symptoms_one_cause(schedule, origins, count):
    symptoms = (Difference(Place(SHOP, ()), change) for change in ("missing", "left over"))
    causes = {problems.Problem(1, [each], origins=origins).cause(schedule) for each in symptoms}
    assert len(causes) == count


@pytest.mark.parametrize(
    ("group", "field", "count"),
    [
        ("apps", "spec.template.spec.containers.[a].image", 1),
        ("apps", "spec.replicas", 0),
        ("policy", "spec.minAvailable", 1),
        ("autoscaling", "spec.maxReplicas", 1),
        ("apps", "spec.size", 0),
        ("example.com", "spec.size", 1),
    ],
)
def test_the_fields_of_a_child_that_must_be_set_back(group, field, count):
    path = tuple(field.split("."))
    edited = children.editable_paths(
        SHOP._replace(group=group), {path: 2}, {("status", "replicas"): 2}
    )
    assert list(edited) == [path] * count


@pytest.mark.parametrize("kind", ["PersistentVolume", "Namespace"])
def test_what_holds_data_need_be_neither_restored_nor_deleted(kind):
    assert kind in children.DATA
    assert not children.is_restorable(SHOP._replace(kind=kind), {})


@pytest.mark.parametrize("field", ["name", "uid"])
def test_a_child_is_taken_if_it_is_gone_or_loses_its_owner_but_not_if_it_is_shared(field):
    first, second = (("metadata", "ownerReferences", item, field) for item in ("[0]", "[1]"))
    gone, adopted, shared = (Key("Secret", "", "default", name) for name in "abc")
    before = {key: {first: "old"} for key in (gone, adopted, shared)}
    now = {adopted: {first: "new"}, shared: {first: "new", second: "old"}}
    taken = [
        (e.place.key, e.change, e.loses_data)
        for e in children.takeover_differences(before, now, SHOP, OTHER)
    ]
    assert taken == [(gone, "missing", True), (adopted, "different", False)]


def test_services_with_one_selector_collide_whatever_else_differs():
    selector = {("spec", "selector", "app"): "a"}
    services = {Key("Service", "", "", n): selector | {("spec", "clusterIP"): n} for n in "ab"}
    assert len(children.selectors(services)) == 1
