"""The external etcd of `podling up --etcd-servers`, reserved as the storage of a single cluster."""

from podling.cluster import etcd_access
from podling.cluster.etcd_access import OWNER
from podling.cluster.layout import Layout
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.apiserver.storage.interface import StorageError


class ExternalEtcd(EtcdStorage):
    """An `EtcdStorage` that refuses an etcd that belongs to a cluster with a different CA.

    A replica with other keys would win leader elections there and sign things that no other replica
    accepts.
    """

    def __init__(self, layout: Layout, urls: str, cluster_id: int = 0) -> None:
        super().__init__(etcd_access.stored_config(layout, urls))
        self._owner = etcd_access.owner(layout)
        self._reservation = etcd_access.reservation(cluster_id)

    async def start(self) -> None:
        """Connect and claim the etcd. Raises OSError if it does not respond or belongs to another
        cluster.
        """
        await super().start()
        try:
            found = (await self.put(OWNER, self._owner, expected_revision=0)).current
            if found is not None and found.value == self._reservation:
                await self.put(OWNER, self._owner, expected_revision=found.mod_revision)
            found = (await self.get(OWNER)).kv
        except StorageError as error:
            raise OSError(f"cannot use --etcd-servers: {error}") from None
        if found is not None and found.value.startswith(etcd_access.RESERVED):
            raise OSError(
                "--etcd-servers hold an unfinished restore: run `podling down --purge "
                "--keep-volumes`, then repeat `podling up --restore FILE`"
            )
        if found is None or found.value != self._owner:
            raise OSError(
                "--etcd-servers hold another cluster: keep a copy of pki/, run `podling down "
                "--purge --keep-volumes`, then join that one, or put its ca.crt, ca.key, sa.key "
                "and any encryption.yaml into pki/ before `up`"
            )
