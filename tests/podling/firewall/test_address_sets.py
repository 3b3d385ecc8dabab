from ipaddress import ip_network
from random import Random

from podling.firewall.address_sets import EVERYTHING, IPV4, AddressSet, parse


def test_the_operators_agree_with_those_of_sets():
    rng = Random(1)
    for _ in range(300):
        one, other = (set(rng.sample(range(-3, 20), rng.randrange(23))) for _ in "ab")
        first, second = AddressSet.of(one), AddressSet.of(other)
        assert {number for number in range(-5, 25) if number in first} == one
        assert first | second == AddressSet.of(one | other)
        assert first - second == AddressSet.of(one - other)
        assert first & second == AddressSet.of(one & other)


def test_the_two_families_do_not_overlap():
    ipv6 = AddressSet.of_networks(ip_network("::/0"))
    assert AddressSet.of_networks(ip_network("0.0.0.0/0")) == IPV4
    assert not ipv6 & IPV4
    assert not (ipv6 | IPV4) - EVERYTHING
    assert parse("::1") in ipv6
    assert parse("::ffff:10.0.0.1") == parse("10.0.0.1")
