"""When alerts fire and are resolved, and what each webhook receives."""

from random import Random

import msgspec
import pytest

from podling.diagnosis.problems import NOT_CHECKED, Event, Trouble
from podling.operate.alerts import messages
from podling.operate.alerts.check_results import UNCHECKED, CheckResult
from podling.operate.alerts.notifier import AlertState, Notification, Notifier

WEB, DB, QUEUE = (Trouble("crash", "Deployment", "shop", name) for name in ("web", "db", "queue"))
STEP = 15


def seen(*troubles):
    return CheckResult(frozenset(troubles))


class Run:
    """A notifier with one webhook, and an examination every 15 seconds."""

    def __init__(self):
        self.notifier = Notifier(AlertState(), 60)
        self.now = 0
        self.is_up = True
        self.heard = []
        self.failures = 0

    def look(self, result, seconds=STEP):
        for _ in range(seconds // STEP):
            self.notifier.observe(result, ["chat"], self.now)
            for name, news in self.notifier.due(self.now).items():
                if self.is_up:
                    self.heard.append((self.now, news))
                    self.notifier.sent(name, self.now)
                else:
                    self.failures += 1
                    self.notifier.failed(name, "it is down", self.now)
            self.now += STEP
        return self

    def restart(self):
        stored = msgspec.json.encode(self.notifier.ledger)
        self.notifier = Notifier(msgspec.json.decode(stored, type=AlertState), 60)
        return self

    @property
    def news(self):
        return [news for _, news in self.heard]


def test_an_alert_fires_after_a_minute_and_is_resolved_a_minute_after_it_ends():
    run = Run().look(seen(WEB), 600).look(seen(), 600)
    assert run.heard == [(60, Notification({WEB})), (660, Notification(resolved={WEB}))]


def test_short_failures_that_are_far_apart_raise_no_alert():
    run = Run()
    for _ in range(5):
        run.look(seen(WEB), 60).look(seen(), 75)
    assert not run.heard


def test_a_flapping_failure_sends_only_one_alert():
    run = Run()
    for _ in range(40):
        run.look(seen(WEB)).look(seen(), 45)
    assert run.news == [Notification({WEB})] and not run.notifier.is_well


def test_two_failed_checks_an_hour_apart_raise_no_alert():
    run = Run().look(seen(WEB))
    run.now += 3600
    assert not run.look(seen(WEB)).heard


def test_alerts_that_begin_or_end_close_together_are_sent_in_one_message():
    run = Run().look(seen(DB), 30).look(seen(DB, WEB), 300).look(seen(WEB), 30).look(seen(), 300)
    assert run.news == [Notification({DB, WEB}), Notification(resolved={DB, WEB})]


@pytest.mark.parametrize("unsure", [UNCHECKED, CheckResult(hidden=frozenset({WEB[1:]}))])
def test_an_alert_is_not_resolved_while_the_checks_cannot_see_its_object(unsure):
    run = Run().look(seen(WEB), 90).look(unsure, 600)
    assert not any(news.resolved for news in run.news) and not run.notifier.is_well
    assert WEB in run.look(seen(), 90).news[-1].resolved and run.notifier.is_well


def test_checks_that_repeatedly_cannot_run_raise_an_alert():
    assert not Run().notifier.is_well and not Run().look(UNCHECKED).notifier.is_well
    assert Run().look(UNCHECKED, 90).news == [Notification({NOT_CHECKED})]


def test_a_webhook_that_was_down_receives_all_missed_alerts_in_one_message():
    run = Run().look(seen(QUEUE), 90)
    run.is_up = False
    run.look(seen(WEB), 600).look(seen(DB), 3000)
    assert 10 < run.failures < 20
    run.is_up = True
    assert run.restart().look(seen(DB), 600).news[1:] == [Notification({WEB, DB}, {WEB, QUEUE})]


def test_a_new_webhook_receives_only_the_alerts_that_are_firing_now():
    notifier = Run().look(seen(WEB, DB), 90).look(seen(DB), 180).notifier
    notifier.observe(seen(DB), ["new"], 1000)
    assert notifier.due(1000) == {"new": Notification({DB})}


def test_a_restore_is_announced_once_and_resets_all_alerts():
    run = Run().look(seen(WEB, DB), 90)
    run.notifier = Notifier(run.notifier.ledger.restored(), 60)
    assert run.look(seen(DB), 600).news[1:] == [Notification(is_restored=True), Notification({DB})]


@pytest.mark.parametrize("seed", range(40))
def test_each_alert_is_sent_once_and_resolved_despite_restarts_and_failed_deliveries(seed):
    rng, run, present, fired = Random(seed), Run(), set(), set()
    for _ in range(300):
        present ^= {each for each in (WEB, DB, QUEUE) if rng.random() < 0.1}
        run.is_up ^= rng.random() < 0.05
        if rng.random() < 0.03:
            run.restart()
        before = run.notifier.ledger.firing
        found = UNCHECKED if rng.random() < 0.1 else seen(*present)
        after = run.look(found).notifier.ledger.firing
        assert after - before <= found.troubles
        assert all(map(found.clears, before - after))
        assert not (run.notifier.is_well and (present or after))
        fired |= after
    run.is_up = True
    believed, told = set(), set()
    for news in run.look(seen(), 600).news:
        assert news.firing or news.resolved
        assert believed.isdisjoint(news.firing - news.resolved)
        assert news.resolved <= believed | news.firing
        believed = (believed | news.firing) - news.resolved
        told |= news.firing
    assert not believed and told == fired and run.notifier.is_well


def test_a_webhook_gets_at_most_one_message_a_minute():
    run, troubles = Run(), []
    for number in range(40):
        troubles.append(WEB._replace(name=str(number)))
        run.look(seen(*troubles))
    times = [time for time, _ in run.heard]
    assert times == list(range(90, 600, 60))


def test_each_event_is_sent_once_and_at_once_even_across_restarts_and_failed_checks():
    failover = Trouble("failover", "PersistentVolumeClaim", "shop", "data")
    once, twice = (
        CheckResult(events=frozenset(Event(time, failover) for time in times))
        for times in ([1.0], [1.0, 2.0])
    )
    news = Notification(frozenset({failover}), frozenset({failover}))
    run = Run().look(seen()).look(once)
    assert run.news == [news]
    assert "Has happened: `failover`" in messages.of(news, "vm1")["text"]
    run.look(once, 120).restart().look(UNCHECKED).look(once, 120)
    assert run.news == [news]
    assert run.look(twice, 120).news == [news, news]
