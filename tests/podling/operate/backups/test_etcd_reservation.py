"""A restore into an external etcd, for which Podling's own store stands in."""

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.etcd_access import OWNER, reservation
from podling.controlplane.apiserver.storage.etcd_endpoints import EtcdConfig
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline.current_keys import CurrentKeys
from podling.controlplane.store.requests import PutRequest, RangeRequest
from podling.operate.backups import etcd_transfer
from tests.controlplane.store.members import Members

REVISION = 30 - etcd_transfer.MARGIN
"""A restore skips the margin by as many writes, which would take too long."""


@pytest.fixture
async def etcd(tmp_path):
    members = Members(tmp_path)
    (server,) = await members.start(1, listen=True)
    yield server.store, EtcdConfig([members.endpoint(server)])
    await members.stop(server)


async def test_a_later_restore_takes_over_and_replaces_only_the_clusters_keys(etcd):
    store, config = etcd
    values = {b"/registry/%03d" % number: b"%d" % number for number in range(130)}
    values |= {b"/podling/a": b"before the owner", b"/podling/z": b"after it"}
    records = [KeyValue(*each, 2, 2, 1, 7 * (each[1] == b"5")) for each in values.items()]
    foreign = [KeyValue(key, b"of the backup", 2, 2, 1, 0) for key in (OWNER, b"/other")]
    keys = CurrentKeys(REVISION, records + foreign, {7: 3600})
    earlier = await etcd_transfer.reserve(config, keys, 1)
    for key in (b"/registry/000", b"/registry/left-over", b"/other"):
        await store.put(PutRequest(key, b"was there"))
    await etcd_transfer.write(config, keys, await etcd_transfer.reserve(config, keys, 2), print)
    with pytest.raises(LauncherError, match="taken over"):
        await etcd_transfer.write(config, keys._replace(records=[]), earlier, print)
    copied = await etcd_transfer.read(config, reservation(2))
    assert {each.key: each.value for each in copied.records} == values
    assert all(each.mod_revision > 30 for each in copied.records)
    (leased,) = [each for each in copied.records if each.lease]
    assert leased.value == b"5" and copied.leases[leased.lease] > 3000
    assert (await store.range(RangeRequest(b"/other"))).kvs[0].value == b"was there"


async def test_an_etcd_that_is_in_use_or_far_behind_is_refused(etcd):
    store, config = etcd
    with pytest.raises(LauncherError, match="--bump-revision 1010000000"):
        await etcd_transfer.reserve(config, CurrentKeys(10**9, [], {}), 1)
    for key in (b"/registry/a", OWNER):
        await store.put(PutRequest(key, b"theirs"))
        with pytest.raises(LauncherError, match="already hold a cluster"):
            await etcd_transfer.reserve(config, CurrentKeys(9, [], {}), 1)
        with pytest.raises(LauncherError, match="does not hold this cluster"):
            await etcd_transfer.read(config, b"ours")
