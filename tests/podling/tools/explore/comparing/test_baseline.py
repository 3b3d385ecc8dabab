import pytest

from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing.baseline import Baseline, Observation
from podling.tools.explore.errors import ExploreError
from podling.tools.explore.observing import fields
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.observing.ignoring import Ignored
from podling.tools.explore.observing.journal import Request
from podling.tools.explore.observing.states import IDENTITY, PODS, Masking, Snapshot
from podling.tools.explore.planning import schedules
from tests.podling.tools.explore.observations import created, found, learned, site


def test_what_is_missing_left_over_or_different_is_found():
    baseline = learned(*[created(site("a"), site("b", status={"phase": "Done"}))] * 3)
    assert found(baseline, created(site("b", status={"phase": "Running"}), site("c"))) == [
        "a missing",
        "b status.phase",
        "c left over",
    ]


def test_times_uids_generations_and_the_order_of_conditions_make_no_difference():
    def variant(n, order):
        conditions = [{"type": each, "since": f"2026-01-0{n}T00:00:0{n}Z"} for each in order]
        status = {"conditions": conditions, "observedGeneration": n, "seen": 1_800_000_000 + n}
        metadata = {"generation": n, "labels": {"id": f"{n:08}-0000-0000-0000-{n:012}"}}
        return created(site(status=status, metadata=metadata))

    assert found(learned(*[variant(1, "AB")] * 3), variant(2, "BA")) == []


def test_a_generation_that_was_never_observed_is_a_difference():
    current, outdated = (
        created(site(status={"observedGeneration": n}, metadata={"generation": 2})) for n in (2, 1)
    )
    assert found(learned(*[current] * 3), outdated) == ["shop status.observedGeneration"]


def test_a_value_that_differs_in_every_run_is_random_and_in_some_runs_a_race():
    runs = [
        created(site(status={"token": token, "phase": phase, "size": 1}))
        for token, phase in [("x", "Running"), ("y", "Pending"), ("z", "Running")]
    ]
    baseline = learned(*runs)
    assert [dotted(place.path) for _, place in baseline.races] == ["status.phase"]
    other = created(site(status={"token": "w", "phase": "Pending", "size": 2}))
    assert found(baseline, other) == ["shop status.size"]
    assert found(baseline, created(site(status={"size": 1}))) == ["shop status.token"]


def test_random_keys_are_learned_without_hiding_their_neighbors():
    def run(key, size=1):
        return created(site(status={"workers": {key: {"up": True}}, "size": size}))

    baseline = learned(run("a"), run("b"), run("c"))
    assert not baseline.races
    assert found(baseline, run("d", size=2)) == ["shop status.size"]


def test_random_names_are_learned_also_where_they_are_mentioned_and_are_counted():
    def run(*words):
        workers = [site(f"shop-worker-{word}") for word in words]
        return created(site(status={"first": f"http://shop-worker-{words[0]}:80"}), *workers)

    baseline = learned(run("k3j", "9fa"), run("p0x", "77b"), run("zz1", "c4d"))
    assert not baseline.races
    assert found(baseline, run("new", "old")) == []
    assert found(baseline, run("new", "old", "odd")) == ["shop-worker-* (no. 3) left over"]


def test_an_object_that_only_one_run_has_touched_is_compared_with_how_it_began():
    key, before, after = Key.of(site()), fields.of(site(size=1)), fields.of(site(size=2))
    baseline = learned(*[Snapshot()] * 3)
    assert found(baseline, Snapshot({key: before}, {key: before})) == []
    assert found(baseline, Snapshot({key: after}, {key: before})) == ["shop size"]
    assert found(baseline, Snapshot({key: None}, {key: before})) == ["shop missing"]


def test_rules_name_objects_and_fields():
    obj = site(status={"tries": 1, "triesLeft": 2, "conditions": [{"type": "Ready", "text": "x"}]})
    ignored = Ignored(["sites:status.tries", "Site/sh*:status.conditions[*].text", "*/cache"])
    kept = ignored.filter_fields(Key.of(obj), fields.of(obj))
    assert list(map(dotted, kept)) == ["status.triesLeft", "status.conditions[Ready].type"]
    assert [ignored.has_object(Key.of(site(name))) for name in ("shop", "cache")] == [False, True]
    history = Ignored(["Site:<pods>"])
    assert [history.has_place(Key.of(obj), path) for path in (PODS, IDENTITY, ())] == [
        True,
        False,
        False,
    ]
    with pytest.raises(ExploreError, match=r"write KIND\[/NAME\]\[:FIELD\]"):
        Ignored(["status.tries"])


def test_a_write_is_numbered_as_its_fault_rule_will_count():
    names = "shop-password", "shop-x7k2p", "shop-password", "shop-b9d4q"
    requests = [Request("patch", "secrets", Key("Secret", "", "default", each)) for each in names]
    masking = Masking({"shop-x7k2p": "shop-*", "shop-b9d4q": "shop-*"})
    assert [each[3:] for each in schedules.writes(requests, masking)] == [
        ("shop-password", 1),
        ("shop-*", 2),
        ("shop-password", 2),
        ("shop-*", 4),
    ]


@pytest.mark.ci
def test_each_kind_of_write_is_tried_before_one_of_thousands_has_its_second_turn():
    many = [schedules.Write("create", "pods", "default", f"p{n}", 1) for n in range(3000)]
    plan = schedules.plan([[], [*many, schedules.Write("update", "sites", "default", "shop", 1)]])
    assert {each.write.name for each in plan[:13] if each.write} == {"p0", "shop"}
    assert len({each.id for each in plan}) == len(plan) == 4 * 3000 + 5 + 2 + 3
    assert [each.id for each in schedules.select(plan, ["*:conflict:*"])] == [
        "1:conflict:update:sites:default/shop:1"
    ]
    with pytest.raises(ExploreError, match="no schedule matches 'x'"):
        schedules.select(plan, ["x"])


def test_deletions_and_missed_steps_are_tried_before_other_writes():
    made = [schedules.Write(verb, "pods", "default", "a", 1) for verb in ("create", "delete")]
    ids = [each.id for each in schedules.plan([[], made, []])]
    early = ids[: ids.index("1:crash:create:pods:default/a:1")]
    assert {"1:outage:two-steps", "1:error:delete:pods:default/a:1"} <= set(early)


def test_a_random_name_stands_only_for_objects_of_its_own_kind():
    baseline = learned(*(created(site(f"shop-{word}")) for word in ("k3j", "p0x", "zz1")))
    secret = site("shop-key", kind="Secret")
    assert found(baseline, created(site("shop-new"), secret)) == ["shop-key left over"]


def test_the_longest_alias_is_masked_first():
    assert Masking({"a1": "*", "a1-b2": "*-*"}).text("a1-b2") == "*-*"


def of_steps(*snapshots):
    return Baseline([[Observation(each, [], set(), 0) for each in snapshots]] * 3)


def test_faults_are_tried_at_the_writes_that_most_runs_make_and_the_slowest_run_counts():
    def run(names, seconds):
        made = [Request("create", "secrets", Key("Secret", "", "default", n)) for n in names]
        return [Observation(Snapshot(), made, set(), seconds)]

    baseline = Baseline([run("abc", 1), run("ab", 3), run("a", 2)])
    assert [each.name for each in baseline.writes[0]] == ["a", "b"]
    assert baseline.seconds == [3]


@pytest.mark.parametrize(("size", "is_old"), [(2, True), (1, False), (None, False)])
def test_a_field_is_old_if_it_has_the_value_of_the_step_before(size, is_old):
    baseline = of_steps(*(created(site(status={"size": each})) for each in (1, 2, 3)))
    state = baseline.names.state(created(site(status={"size": size} if size else {})))
    assert {each.is_old for each in baseline.differences(2, state)} == {is_old}


def test_an_object_is_renewed_if_one_step_deletes_it_and_the_next_creates_it():
    names = ["again", "deleted", "kept"], ["kept"], ["again", "kept", "new"]
    baseline = of_steps(*(created(*map(site, each)) for each in names))
    assert [key.name for key in baseline.recreated_keys(1)] == ["again"]
    assert baseline.recreated_keys(0) == set()


def test_a_field_that_one_run_lacks_is_a_race_and_excuses_none_of_its_neighbors():
    statuses = {"a": 1, "size": 1}, {"a": 2, "size": 1}, {"size": 1}
    baseline = learned(*(created(site(status=each)) for each in statuses))
    assert [dotted(place.path) for _, place in baseline.races] == ["status.a"]
    baseline = learned(*(created(site(status=each)) for each in (*statuses[1:], statuses[2])))
    assert found(baseline, created(site(status={"size": 2}))) == ["shop status.size"]
