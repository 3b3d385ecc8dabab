from msgspec.structs import replace

from podling.kube import kinds
from podling.kube.objects import database_roles, volume_lease, volume_state
from podling.kube.objects.volume_lease import Lease
from podling.kube.objects.volume_state import Request
from podling.operate.databases import records
from tests.kube.objects.placed import placed
from tests.podling.deploy.users.granted import granted
from tests.podling.operate.databases.plan.states import BEHIND, RECORD, ROLES

LEASE = Lease(format=1, term="t", grantor="node-b", seconds=7)


def test_only_a_renewal_of_the_lease_leaves_the_primarys_decision_standing():
    volume = volume_lease.recorded(database_roles.recorded(placed(RECORD), ROLES), LEASE)
    assert records.agree(volume, volume_lease.recorded(volume, replace(LEASE, renewals=9)))
    for changed in (
        volume_lease.revoked(volume),
        volume_lease.ended(volume),
        database_roles.recorded(volume, replace(ROLES, standby=BEHIND)),
        volume_state.requested(volume, Request.MOVE),
    ):
        assert not records.agree(volume, changed)


async def test_the_pods_of_a_later_claim_of_the_same_name_belong_to_another_volume():
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}
    user = {"spec": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}}
    async with granted() as cluster:
        claim = {"metadata": {"name": "data"}, "spec": spec}
        claim = await cluster.admin.create(kinds.PERSISTENT_VOLUME_CLAIM, claim, "shop")
        for uid, expected in (claim["metadata"]["uid"], True), ("former", False):
            reference = {"namespace": "shop", "name": "data", "uid": uid}
            objects = records.Records(cluster.admin, {"spec": {"claimRef": reference}}, "node")
            await objects.start()
            try:
                assert objects.is_claimed_by(user) is expected
            finally:
                await objects.stop()
