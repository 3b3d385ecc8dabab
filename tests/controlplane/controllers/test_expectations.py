from random import Random

from podling.controlplane.controllers.expectations import Expectations
from tests.controlplane.controllers.objects import pod


def test_what_was_created_is_pending_until_the_cache_shows_it() -> None:
    expectations = Expectations()
    expectations.expect_create("r", "a", now=0.0)
    assert expectations.pending("r", 1.0)
    expectations.observe("a", pod("a"))
    assert not expectations.pending("r", 1.0)


def test_what_was_deleted_is_pending_until_it_goes_or_is_going() -> None:
    for shown in (None, pod("a", deleting=True)):
        expectations = Expectations()
        expectations.expect_delete("r", "a", now=0.0)
        expectations.observe("a", pod("a"))
        assert expectations.pending("r", 1.0)
        expectations.observe("a", shown)
        assert not expectations.pending("r", 1.0)


def test_nothing_is_waited_for_forever() -> None:
    expectations = Expectations(timeout=5.0)
    expectations.expect_create("r", "a", now=0.0)
    expectations.expect_delete("r", "b", now=2.0)
    assert expectations.pending("r", 6.0)
    assert not expectations.pending("r", 7.0)


def test_any_sequence_of_writes_and_events_agrees_with_a_plain_list() -> None:
    rng = Random(0)
    expectations = Expectations()
    model = {}
    shown = {"there": pod(), "going": pod(deleting=True), "gone": None}
    keys = [owner + number for owner in "rs" for number in "123"]
    for now in range(0, 6000, 3):
        key = rng.choice(keys)
        step = rng.choice(["write"] * 5 + ["fail", "forget", *shown])
        if step == "write" and key not in model:
            creates = rng.random() < 0.5
            expect = expectations.expect_create if creates else expectations.expect_delete
            expect(key[0], key, now)
            model[key] = creates, now + 30
        elif step == "fail":
            expectations.give_up(key)
            model.pop(key, None)
        elif step == "forget":
            expectations.forget(key[0])
            model = {other: each for other, each in model.items() if other[0] != key[0]}
        elif step in shown:
            expectations.observe(key, shown[step])
            if key in model and (model[key][0] or step != "there"):
                del model[key]
        model = {other: each for other, each in model.items() if each[1] > now}
        for owner in "rs":
            waits = [end - now for other, (_, end) in model.items() if other[0] == owner]
            assert expectations.pending(owner, now) == min(waits, default=0)
        assert set(filter(expectations.expects, keys)) == set(model)
