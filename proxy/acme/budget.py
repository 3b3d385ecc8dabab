"""Limits orders to far less than Let's Encrypt allows, whatever users create and delete. Pure.

Let's Encrypt allows 5 failures for a host in an hour, 5 certificates for the same hosts and 50 for
a domain in a week, and 300 orders in three hours. Only failures hold a renewal back, so that nobody
can use up the budget and let another's certificate expire.
"""

import functools
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from podling.proxy.acme.records import WEEK, Order, Record

if TYPE_CHECKING:
    from publicsuffixlist import PublicSuffixList

HOUR = 3600.0


class Wait(NamedTuple):
    until: float
    spent: str
    """What has used the budget up."""


def wait(order: Order, wanted: Record, records: Iterable[Record]) -> Wait | None:
    """Return how long a new order for the hosts of `wanted` must wait, if at all."""
    past = [
        (one.hosts, each) for one in records if one.server == wanted.server for each in one.orders
    ]
    failed = [(hosts, each) for hosts, each in past if each.has_failed]
    limits = [
        (3, HOUR, f"failed orders for {host} in an hour", [e for h, e in failed if host in h])
        for host in wanted.hosts
    ]
    if not order.is_renewal:
        new = [(hosts, each) for hosts, each in past if not each.is_renewal]
        issued = [(hosts, each) for hosts, each in new if not each.has_failed]
        same = [each for hosts, each in issued if hosts == wanted.hosts]
        own = [each for _, each in new if each.namespace == order.namespace]
        limits += [
            (2, WEEK, "new certificates for these hosts in a week", same),
            (15, 3 * HOUR, "orders of this namespace in three hours", own),
            (60, 3 * HOUR, "orders in three hours", [each for _, each in new]),
        ]
        for domain in sorted(_domains(wanted.hosts)):
            below = [each for hosts, each in issued if domain in _domains(hosts)]
            limits.append((20, WEEK, f"new certificates below {domain} in a week", below))
    waits = [
        Wait(sorted(each.time for each in orders)[-count] + seconds, f"{count} {what}")
        for count, seconds, what, orders in limits
        if len(orders) >= count
    ]
    return max((each for each in waits if each.until > order.time), default=None)


def _domains(hosts: Sequence[str]) -> set[str]:
    """Return the registered domains, which is what Let's Encrypt counts by."""
    return {_public_suffixes().privatesuffix(host) or host for host in hosts}


@functools.cache
def _public_suffixes() -> PublicSuffixList:
    """The list comes with the library, and only a cluster that orders certificates needs it."""
    from publicsuffixlist import PublicSuffixList

    return PublicSuffixList()
