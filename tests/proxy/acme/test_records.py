"""Pauses, the budget, and the stored format."""

import base64
import json
from pathlib import Path

import pytest

from podling.proxy.acme import budget, records
from podling.proxy.acme.records import WEEK, Order, Record
from podling.proxy.acme.refusals import Refusal

SERVER = "https://authority.example/dir"
SHOP = Record(SERVER, ("shop.example.com",))
FIRST, STORED = (
    json.loads(Path(__file__).with_name(f"record-{each}.json").read_text()) for each in (1, 2)
)


def secret(fields):
    return {"data": {"record": base64.b64encode(json.dumps(fields).encode())}}


def test_the_first_format_is_read():
    assert records.from_secret(secret(FIRST)) == records.from_secret(
        secret(STORED | {"code": "", "settings": ""})
    )


def test_the_current_format_is_read_and_written():
    written = records.to_secret(records.from_secret(secret(STORED)))
    assert json.loads(base64.b64decode(written["data"]["record"])) == STORED
    assert written["metadata"]["name"] == "podling-acme-8dffe588f403edd88a3931b651ca905a"


@pytest.mark.parametrize("fields", [STORED | {"format": 3}, {"format": 1}, [], 3])
def test_a_later_or_damaged_record_is_refused(fields):
    with pytest.raises(ValueError, match=r"format 3|damaged"):
        records.from_secret(secret(fields))


def test_pauses_double_up_to_six_hours_and_a_success_ends_them():
    record, pauses = SHOP, []
    for _ in range(10):
        record = record.ordering(Order(0, "shop"), "key").lost(0, Refusal("no"))
        pauses.append(record.next_attempt())
    assert (pauses[:3], pauses[-1]) == ([120, 240, 480], 6 * 3600)
    assert record.succeeded().next_attempt() == 0


def test_a_mended_obstacle_ends_a_pause_but_not_the_authoritys():
    record = SHOP.ordering(Order(0, "shop"), "key").lost(0, Refusal("no", 50), "closed")
    assert [record.next_attempt(seen) for seen in (None, "closed", "")] == [120, 120, 50]


def test_an_order_whose_url_was_lost_counts_as_no_certificate():
    record = SHOP.ordering(Order(0, "shop"), "key").ordering(Order(1, "shop"), "key")
    assert [each.has_failed for each in record.orders] == [True, False]


def granted(host, namespace=lambda _: "shop", *, fails=False, pace=1.0):
    """Count the orders of a user who asks a hundred times. The functions get the attempt."""
    kept, count = {}, 0
    for number in range(100):
        record = kept.get(host(number)) or Record(SERVER, (host(number),))
        order = Order(number * pace, namespace(number))
        if not budget.wait(order, record, kept.values()):
            record, count = record.ordering(order, "key"), count + 1
            kept[host(number)] = record.lost(0, Refusal("no")) if fails else record.issued("chain")
    return count


def test_no_way_of_asking_comes_near_the_limits_of_lets_encrypt():
    assert granted(lambda _: "a.example", fails=True) == 3
    assert granted(lambda _: "a.example", str, pace=6000) == 2
    assert granted("{}.example".format) == 15
    assert granted("{}.shop.example".format, str, pace=6000) == 20
    assert granted("{}.example".format, str) == 60


@pytest.mark.parametrize(
    ("host", "count"),
    [("{}.co.uk", 100), ("{}.duckdns.org", 100), ("{}.shop.co.uk", 20), ("{}.a.duckdns.org", 20)],
)
def test_the_limit_of_a_domain_is_that_of_its_registered_name(host, count):
    assert granted(host.format, str, pace=6000) == count


def test_a_spent_budget_comes_back_and_never_holds_a_renewal():
    record = Record(SERVER, SHOP.hosts, orders=(Order(5, "shop"), Order(9, "shop")))
    assert budget.wait(Order(10, "shop"), record, [record]).until == 5 + WEEK
    assert not budget.wait(Order(5 + WEEK, "shop"), record, [record])
    assert not budget.wait(Order(10, "shop", is_renewal=True), record, [record])
    assert not budget.wait(Order(10, "shop"), Record("another", SHOP.hosts), [record])
