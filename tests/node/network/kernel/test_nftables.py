"""Tables and logs, apart from the rules that ../test_rules.py compares."""

import errno

import pytest

from podling.firewall.address_sets import AddressSet
from podling.node.network.kernel import netlink, nflog
from podling.node.network.kernel import nftables as nft
from tests.node.network import judges
from tests.node.network.conftest import UDP


@pytest.fixture
def connection(machine):
    with netlink.connect(netlink.NETFILTER) as made:
        yield made


def test_a_set_may_need_several_messages_and_reach_the_last_address(connection):
    sets = nft.Sets()
    numbers = [*range(2, 1200, 2), 2**32 - 1]
    chain = nft.Chain("c", None, 0, [sets.saddr(AddressSet.of(numbers))])
    nft.commit(connection, "write", *nft.table("t", [chain], sets))
    judges.assert_rules("ip t", f"chain c {{ ip saddr {set(numbers)}; }}")


def test_a_transaction_may_exceed_the_sockets_buffer(connection):
    nft.put_table(connection, "t", [nft.Chain("c", None, 0, [nft.mark(1) * 50] * 80)], owned=False)
    assert len(judges.chains("ip t")["c"]) == 80


def test_pruning_and_deleting_touch_only_their_table(connection):
    body = (
        "chain a { tcp dport { 1, 3 }; }; chain b {}; set s { type mark; }; set z { type mark; };"
    )
    judges.nft(f"table ip t {{ {body} }}\ntable ip t2 {{ {body} chain c {{}}; }}\ntable bridge t")
    nft.prune(connection, "t", {"a", "s"})
    assert (set(judges.chains("ip t")), set(judges.chains("ip t2"))) == (set("as"), set("abcsz"))
    for _ in range(2):
        nft.delete_tables(connection, "t")
    assert judges.nft("list tables") == "table ip t2\n"


def test_an_owned_table_obeys_only_its_owner(connection):
    with netlink.connect(netlink.NETFILTER) as owner:
        nft.put_table(owner, "t", [nft.Chain("c", None, 0, [])], owned=True)
        with judges.fails(errno.EPERM, "write the nftables table t"):
            nft.put_table(connection, "t", [], owned=False)
        with judges.fails(errno.EPERM, "prune the nftables table t"):
            nft.prune(connection, "t", ())
        with judges.fails(errno.EPERM, "delete the nftables table t"):
            nft.delete_tables(connection, "t")


def test_a_log_has_one_reader_who_gets_prefixes_and_headers(bound):
    log = "udp dport 9 log group 7 queue-threshold 1"
    judges.nft(
        f'table t {{ chain c {{ type filter hook output priority 0; {log} prefix "X"; {log}; }}; }}'
    )
    with nflog.subscribe(7) as reader:
        with judges.fails(errno.EPERM, "read the log group 7"):
            nflog.subscribe(7)
        bound(UDP, "").sendto(b"x" * 100, ("127.0.0.1", 9))
        found = [(prefix, packet[28:]) for prefix, packet in nflog.entries(reader)]
    assert found == [("X", b"x" * 36), ("", b"x" * 36)]
