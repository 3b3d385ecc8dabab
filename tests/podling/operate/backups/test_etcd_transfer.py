"""Keys go into a real etcd, and come out again."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import grpc.aio
import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.etcd_access import OWNER
from podling.controlplane.apiserver.storage.etcd_endpoints import EtcdConfig
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.etcdpb import rpc_pb2
from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.offline import current_keys
from podling.controlplane.store.offline.current_keys import CurrentKeys
from podling.controlplane.wal.disk import OsDisk
from podling.operate.backups import etcd_transfer
from tests.controlplane.store.etcd.clients import Client
from tests.etcd_process import etcd_process
from tests.waiting import until

pytestmark = pytest.mark.ci_root


@pytest.fixture
def config(tmp_path: Path) -> Iterator[EtcdConfig]:
    with etcd_process(tmp_path) as address:
        yield EtcdConfig([address])


@pytest.fixture
async def etcd(config: EtcdConfig) -> AsyncIterator[EtcdStorage]:
    storage = EtcdStorage(config)
    await storage.start()
    yield storage
    await storage.stop()


async def test_a_restore_replaces_an_unfinished_one_and_stops_it(
    config: EtcdConfig, etcd: EtcdStorage, tmp_path: Path
) -> None:
    values = {b"/registry/%d" % n: bytes(900_000 if n < 3 else n) for n in range(600)}
    keys = CurrentKeys(9, [KeyValue(*each, 2, 9, 1, 7) for each in values.items()], {7: 3600})
    earlier = await etcd_transfer.reserve(config, keys, 1)
    for key in (b"/registry/1", b"/registry/left-over", b"/other"):
        await etcd.put(key, b"", expected_revision=0)

    await etcd_transfer.write(config, keys, await etcd_transfer.reserve(config, keys, 2), print)

    with pytest.raises(LauncherError, match="taken over"):
        await etcd_transfer.write(config, keys._replace(records=[]), earlier, print)
    copied = await etcd_transfer.read(config, b"restoring/v1/2")
    current_keys.save(OsDisk(), tmp_path / "saved", copied)
    found = current_keys.load(OsDisk(), tmp_path / "saved")
    assert {kv.key: kv.value for kv in found.records} == values
    assert all(kv.mod_revision > 9 and found.leases[kv.lease] > 3000 for kv in found.records)
    assert (await etcd.get(b"/other")).kv


async def test_an_etcd_that_was_reserved_in_format_1_can_be_restored_into(
    config: EtcdConfig, etcd: EtcdStorage
) -> None:
    fixture = Path(__file__).parents[3] / "releases/formats/etcd-reservation-1.json"
    for key, value in json.loads(fixture.read_text()).items():
        await etcd.put(key.encode(), value.encode(), expected_revision=0)
    keys = CurrentKeys(9, [KeyValue(b"/registry/new", b"", 2, 9, 1, 0)], {})

    await etcd_transfer.write(config, keys, await etcd_transfer.reserve(config, keys, 1), print)

    found = await etcd.list(b"/registry/", b"/registry0")
    assert [kv.key for kv in found.kvs] == [b"/registry/new"]


async def test_an_unfit_etcd_is_left_unchanged(config: EtcdConfig, etcd: EtcdStorage) -> None:
    with pytest.raises(LauncherError, match="--bump-revision 1010000000"):
        await etcd_transfer.reserve(config, CurrentKeys(10**9, [], {}), 1)
    await etcd.put(b"/registry/namespaces/default", b"", expected_revision=0)
    with pytest.raises(LauncherError, match="already hold a cluster"):
        await etcd_transfer.reserve(config, CurrentKeys(9, [], {}), 1)
    with pytest.raises(LauncherError, match="does not hold this cluster"):
        await etcd_transfer.read(config, b"ours")
    assert await etcd.get(OWNER) == (None, 2)


async def test_a_lease_that_ends_during_a_restore_takes_only_its_keys(
    config: EtcdConfig, etcd: EtcdStorage
) -> None:
    records = [KeyValue(b"/registry/%d" % n, bytes(600_000), 2, 9, 1, 7) for n in range(40)]
    keys = CurrentKeys(9, [*records, KeyValue(b"/registry/z", b"", 2, 9, 1, 8)], {7: 600, 8: 600})
    reserved = await etcd_transfer.reserve(config, keys, 1)

    async def first_key() -> object:
        return (await etcd.get(b"/registry/0")).kv

    async def expire() -> None:
        async with grpc.aio.insecure_channel(config.endpoints[0]) as channel:
            kv = await until(first_key, "the first key is written", seconds=120)
            await Client(channel).lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=kv.lease))

    await asyncio.gather(etcd_transfer.write(config, keys, reserved, print), expire())

    assert [kv.key for kv in (await etcd.list(*etcd_transfer.OBJECTS)).kvs] == [b"/registry/z"]
