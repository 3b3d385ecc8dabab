"""The external etcd of `podling up --etcd-servers`, reserved as the storage of a single cluster."""

import hashlib

from podling.aiokit import pem_files
from podling.cluster.config import etcd_urls
from podling.cluster.layout import ETCD_FILES, Layout
from podling.controlplane.apiserver.storage.etcd_endpoints import EtcdConfig
from podling.controlplane.apiserver.storage.etcd_storage import EtcdStorage
from podling.controlplane.apiserver.storage.interface import StorageError

OWNER = b"/podling/authority"
"""The etcd key that holds the SHA-256 of the owning cluster's CA certificate."""


class ExternalEtcd(EtcdStorage):
    """An `EtcdStorage` that refuses an etcd that belongs to a cluster with a different CA.

    A replica with other keys would win leader elections there and sign things that no other replica
    accepts.
    """

    def __init__(self, layout: Layout, urls: str) -> None:
        addresses = [url.address for url in etcd_urls.parse("etcd_servers", urls)]
        files = (layout.pki / each for each in ETCD_FILES)
        authority, certificate, key = (pem_files.read(f) if f.exists() else None for f in files)
        super().__init__(EtcdConfig(addresses, "https:" in urls, authority, certificate, key))
        self._owner = hashlib.sha256(layout.certificate("ca").read_bytes()).hexdigest().encode()

    async def start(self) -> None:
        """Connect and claim the etcd. Raises OSError if it does not respond or belongs to another
        cluster.
        """
        await super().start()
        try:
            await self.put(OWNER, self._owner, expected_revision=0)
            found = (await self.get(OWNER)).kv
        except StorageError as error:
            raise OSError(f"cannot use --etcd-servers: {error}") from None
        if found is None or found.value != self._owner:
            raise OSError(
                "--etcd-servers hold another cluster: run `podling down --purge`, then join that "
                "one, or put its ca.crt, ca.key and sa.key into pki/ before `up`"
            )
