"""The record of a standing order."""

from pathlib import Path

from podling.kube.objects import meta, standing_orders, volume_lease
from podling.kube.objects.standing_orders import ANNOTATION, WANTED
from podling.kube.objects.volume_lease import Lease

FORMAT_1 = (Path(__file__).parents[2] / "releases/formats/standing-order-1.json").read_text()
STORED = {"metadata": {"annotations": {ANNOTATION: FORMAT_1}}}


def test_an_order_of_format_1_is_read_and_written_back_unchanged():
    assert standing_orders.of(STORED).loss.node == "node-a"
    assert meta.annotations(standing_orders.changed(STORED))[ANNOTATION] == FORMAT_1.strip()


def test_a_withdrawn_order_keeps_its_label_until_its_lease_has_ended():
    leased = volume_lease.recorded(STORED, Lease(format=1, term="order-1"))
    withdrawn = standing_orders.changed(leased, seconds=0.0)
    assert ANNOTATION in meta.labels(withdrawn)
    assert not meta.labels(standing_orders.changed(volume_lease.ended(withdrawn)))


def test_a_malformed_annotation_orders_nothing():
    claims = ({"metadata": {"annotations": {WANTED: it}}} for it in ("1m", "off", "9s", "soon"))
    assert [*map(standing_orders.wanted, claims)] == [60, 0, 0, 0]
