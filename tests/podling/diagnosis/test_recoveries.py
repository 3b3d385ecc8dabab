"""What `podling status` and alerts say about standing orders."""

import pytest

from podling.diagnosis import local_volumes, volume_safety
from podling.diagnosis.findings import Diagnosis
from podling.diagnosis.volume_safety import Situation
from podling.kube.objects import standing_orders, volume_lease
from podling.kube.objects.standing_orders import WANTED, Loss
from podling.kube.objects.volume_lease import Lease
from podling.operate.alerts import check_results, messages
from podling.operate.alerts.notifier import AlertState, Notifier, WebhookState
from tests.podling.diagnosis.placed_volumes import NOW, volume

MEMBERS = {"node-a", "node-b", "node-c"}


def concerns(*volumes, order="1m", replicas=MEMBERS, **facts):
    claims = {"shop/data": {"metadata": {"annotations": {WANTED: order}}}}
    found = local_volumes.among(volumes)
    return volume_safety.concerns(
        Situation(found, MEMBERS, NOW, claims, replicas=replicas, **facts)
    )


def ordered(stored, **fields):
    leased = volume_lease.recorded(stored, Lease(format=1, term="order-1"))
    return standing_orders.changed(leased, seconds=60.0, **fields)


def test_the_alert_of_a_recovery_says_which_seconds_may_be_missing():
    found = concerns(ordered(volume(), loss=Loss("node-c", NOW - 5, NOW - 70, NOW - 40)))
    notifier = Notifier(AlertState(accounts={"chat": WebhookState()}), 60)
    notifier.observe(check_results.summarize([], [], Diagnosis(), found, "a"), ["chat"], 0)
    assert (
        "`shop/data`: What was written from 2027-01-15T07:58:50Z to 2027-01-15T07:59:21Z may be "
        "missing, and a database may name files from that time."
    ) in messages.of(notifier.due(0)["chat"], "a")["text"]


def test_a_takeover_that_was_cancelled_is_no_recovery():
    assert not concerns(ordered(volume(), loss=Loss("node-b", NOW - 5, NOW - 70, NOW - 40)))


@pytest.mark.parametrize(
    ("is_outdated", "text"), [(False, "starts from its copy 1m"), (True, "so it waits for you")]
)
def test_the_volume_of_a_lost_machine_says_what_its_order_will_do(is_outdated, text):
    (found,) = concerns(ordered(volume(), is_outdated=is_outdated), silent={"node-b"})
    assert text in found.text


@pytest.mark.parametrize(
    ("together", "facts", "text"),
    [
        ((), {"order": "soon"}, "must be `off`, or a duration"),
        (("pv-logs",), {}, "used with shop/logs"),
        ((), {"replicas": {"node-a"}}, "needs 3 machines"),
        ((), {"replicas": {"node-a", "node-c", "node-d"}}, "on b, which has no replica"),
    ],
)
def test_an_order_that_cannot_work_says_why(together, facts, text):
    (found,) = concerns(ordered(volume(together=together)), volume("logs"), **facts)
    assert text in found.text
