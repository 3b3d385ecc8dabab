"""Who is told what, and when."""

from random import Random

import msgspec
import pytest

from podling.diagnosis.problems import NOT_CHECKED, Trouble
from podling.operate.alerts.examination import BLIND, Examination
from podling.operate.alerts.notifier import Ledger, News, Notifier

WEB, DB, QUEUE = (Trouble("crash", "Deployment", "shop", name) for name in ("web", "db", "queue"))
STEP = 15


def seen(*troubles):
    return Examination(frozenset(troubles))


class Run:
    """A notifier with one webhook, and an examination every 15 seconds."""

    def __init__(self):
        self.notifier = Notifier(Ledger(), 60)
        self.now = 0
        self.is_up = True
        self.heard = []
        self.failures = 0

    def look(self, examination, seconds=STEP):
        for _ in range(seconds // STEP):
            self.notifier.observe(examination, ["chat"], self.now)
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
        self.notifier = Notifier(msgspec.json.decode(stored, type=Ledger), 60)
        return self

    @property
    def news(self):
        return [news for _, news in self.heard]


def test_a_trouble_is_told_after_a_minute_and_so_is_its_end():
    run = Run().look(seen(WEB), 600).look(seen(), 600)
    assert run.heard == [(60, News({WEB})), (660, News(resolved={WEB}))]


def test_short_troubles_that_are_far_apart_are_no_news():
    run = Run()
    for _ in range(5):
        run.look(seen(WEB), 60).look(seen(), 75)
    assert not run.heard


def test_a_flapping_trouble_is_one_message():
    run = Run()
    for _ in range(40):
        run.look(seen(WEB)).look(seen(), 45)
    assert run.news == [News({WEB})] and not run.notifier.is_well


def test_two_looks_that_are_far_apart_decide_nothing():
    run = Run().look(seen(WEB))
    run.now += 3600
    assert not run.look(seen(WEB)).heard


def test_troubles_that_begin_and_end_close_together_share_their_messages():
    run = Run().look(seen(DB), 30).look(seen(DB, WEB), 300).look(seen(WEB), 30).look(seen(), 300)
    assert run.news == [News({DB, WEB}), News(resolved={DB, WEB})]


@pytest.mark.parametrize("unsure", [BLIND, Examination(hidden=frozenset({WEB[1:]}))])
def test_what_could_not_be_seen_is_not_right_again(unsure):
    run = Run().look(seen(WEB), 90).look(unsure, 600)
    assert not any(news.resolved for news in run.news) and not run.notifier.is_well
    assert WEB in run.look(seen(), 90).news[-1].resolved and run.notifier.is_well


def test_checks_that_keep_failing_are_a_trouble():
    assert not Run().notifier.is_well and not Run().look(BLIND).notifier.is_well
    assert Run().look(BLIND, 90).news == [News({NOT_CHECKED})]


def test_a_webhook_that_was_down_hears_all_that_it_missed_in_one_message():
    run = Run().look(seen(QUEUE), 90)
    run.is_up = False
    run.look(seen(WEB), 600).look(seen(DB), 3000)
    assert 10 < run.failures < 20
    run.is_up = True
    assert run.restart().look(seen(DB), 600).news[1:] == [News({WEB, DB}, {WEB, QUEUE})]


def test_a_new_webhook_hears_only_what_is_wrong_now():
    notifier = Run().look(seen(WEB, DB), 90).look(seen(DB), 180).notifier
    notifier.observe(seen(DB), ["new"], 1000)
    assert notifier.due(1000) == {"new": News({DB})}


def test_a_restore_is_told_once_and_starts_afresh():
    run = Run().look(seen(WEB, DB), 90)
    run.notifier = Notifier(run.notifier.ledger.restored(), 60)
    assert run.look(seen(DB), 600).news[1:] == [News(is_restored=True), News({DB})]


@pytest.mark.parametrize("seed", range(40))
def test_through_restarts_and_failures_each_alert_is_told_once_and_resolved(seed):
    rng, run, present, fired = Random(seed), Run(), set(), set()
    for _ in range(300):
        present ^= {each for each in (WEB, DB, QUEUE) if rng.random() < 0.1}
        run.is_up ^= rng.random() < 0.05
        if rng.random() < 0.03:
            run.restart()
        before = run.notifier.ledger.firing
        found = BLIND if rng.random() < 0.1 else seen(*present)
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
