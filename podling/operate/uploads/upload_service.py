"""The server side of a deploy: describes the cluster, and receives images. All methods block."""

import contextlib
import hmac
import os
import re
from collections.abc import Container, Sequence
from typing import Final

from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import WallClock, system_wall_clock
from podling.cluster import platforms
from podling.cluster.config import optional_parts
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.project_api import (
    BLOBS_MAX,
    BYTES_MAX,
    MANIFEST_MAX,
    SHARE_SECONDS_MAX,
    About,
    Entrance,
    KnownImage,
    Offer,
    Receipt,
    Wanted,
)
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.launcher import image_volumes
from podling.launcher.checks import applications
from podling.node.images import descriptors, packed_names
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.layer_folders import LayerFolders
from podling.node.images.shared_store import SharedStore
from podling.operate.images import sharing
from podling.operate.uploads import naming, quota
from podling.operate.uploads.quota import Quota
from podling.operate.uploads.staging import Staging
from podling.traffic.ports import low_ports

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")


class UploadService:
    """Receives one project's images into this machine's store, and describes the cluster to a
    deploy.

    It uses only the cluster's directory, so the cluster need not be running, or even exist yet.
    """

    def __init__(self, layout: Layout, project: str, clock: WallClock, *, sees_all: bool) -> None:
        """With `sees_all`, which is for administrators, an image may use any blob that the store
        already has.

        Other users must upload each blob that their project lacks, so that knowing a digest does
        not give them another project's code.
        """
        self._layout = layout
        self._project = project
        self._clock = clock
        self._sees_all = sees_all
        self._store = SharedStore(layout.image_store)
        self._staging = Staging(self._store, project)

    def about(self) -> About:
        """Return the cluster's platform, time and Ingress ports, for a deploy. Raises
        LauncherError.
        """
        cluster = self._cluster()
        machines = applications.machines(self._layout, cluster) if cluster else {}
        entrance = _entrance(cluster) if cluster else Entrance()
        is_simulated = bool(cluster and cluster.hollow_nodes and not (cluster.nodes or machines))
        replicas = len(roster.load(self._layout).replicas) if cluster and cluster.machine else 1
        known = platforms.own(), self._clock(), self._salt(), machines, entrance, is_simulated
        return About(*known, replica_machines=replicas)

    def image(self, name: str) -> KnownImage:
        """Return what this machine knows about an image, such as its volumes.
        Raises LauncherError.
        """
        return image_volumes.known(self._layout, name)

    def write(self, blob: Descriptor, offset: int, part: bytes) -> None:
        """Store a part of a blob that the server has asked the client to upload.

        Raises NotWanted, InvalidImage and OSError.
        """
        try:
            self._staging.write(blob, offset, part)
        except OSError:
            self.drop_unfinished()
            raise

    def drop_unfinished(self) -> None:
        """Delete the project's unfinished uploads, to free their disk space."""
        with contextlib.suppress(OSError):
            self._staging.clear()
            self._store.sweep(system_wall_clock())

    def offer(self, offer: Offer, limit: str = quota.DEFAULT) -> Receipt:
        """Handle a client's announcement of an image: return the blobs that it must still upload,
        or store the image if none is missing.

        `limit` is the project's upload quota, such as `50Gi`.
        """
        try:
            with self._store.fetching():
                missing = self._complete(offer, Quota(self._store, self._project, limit))
            return Receipt(missing) if missing else Receipt(warnings=self._share(offer))
        except (OSError, ValueError, LauncherError) as error:
            self.drop_unfinished()
            return Receipt(problem=os_errors.describe(error))

    def _complete(self, offer: Offer, room: Quota) -> list[Wanted]:
        """Return the blobs of an image that the client must still upload. If there are none, add
        the image to the store.
        """
        manifest = self._manifest(offer)
        own = room.stored_blobs()
        while True:  # Blobs with wrong digests are dropped, and the next round asks again.
            lacking = [] if self._has(manifest, own) else [manifest]
            if lacking and not self._has_arrived(manifest):
                return self._staging.expect(manifest, lacking)
            source = self._staging.file(manifest) if lacking else self._store.blob(manifest.digest)
            content = source.read_bytes()
            lacking += (it for it in _blobs(manifest, content) if not self._has(it, own))
            if lacking:
                room.check(own, lacking)
            if lacking and (missing := self._staging.expect(manifest, lacking)):
                return missing
            if not lacking and self._is_intact(offer.name):
                return []
            root, described = str(self._layout.root), descriptors.describe(content)
            outcome = naming.run(naming.Task(root, self._project, offer.name, described, lacking))
            if outcome.problem:
                raise InvalidImage(outcome.problem)
            if outcome.is_named:
                return []

    def _manifest(self, offer: Offer) -> Descriptor:
        digest = offer.name.partition("@")[2]
        if not (packed_names.belongs_to(offer.name, self._project) and _DIGEST.fullmatch(digest)):
            raise InvalidImage(
                "the offered image's name is not a valid name for code of the project "
                f"{self._project}"
            )
        if not 0 < offer.size <= MANIFEST_MAX:
            raise InvalidImage(f"the image's manifest must have at most {MANIFEST_MAX >> 20} MiB")
        return Descriptor(descriptors.MANIFEST, digest, offer.size)

    def _is_intact(self, name: str) -> bool:
        image, folders = self._store.find(name), LayerFolders(self._store.folder)
        return image is not None and all(map(folders.matches_seal, image.layers))

    def _has_arrived(self, manifest: Descriptor) -> bool:
        file = self._staging.file(manifest)
        content = file.read_bytes() if file.exists() else b""
        is_right = descriptors.digest_of(content) == manifest.digest
        if len(content) == manifest.size and not is_right:
            file.unlink()
        return is_right

    def _has(self, blob: Descriptor, own: Container[str]) -> bool:
        path = self._store.blob(blob.digest)
        is_visible = self._sees_all or blob.digest in own
        return is_visible and path.exists() and path.stat().st_size == blob.size

    def _share(self, offer: Offer) -> list[str]:
        if (cluster := self._cluster()) is None:
            return []
        seconds = min(offer.seconds, SHARE_SECONDS_MAX)
        warnings = [sharing.publish(self._layout, [offer.name], seconds)]
        if packed_names.is_packed(offer.name) and not cluster.registries.policy.is_local(
            offer.name
        ):
            warnings.append(
                f"the image policy has no rule with `local: true` for {packed_names.REGISTRY}, so "
                "pods may not run packed code"
            )
        return [*filter(None, warnings)]

    def _cluster(self) -> Cluster | None:
        file = self._layout.cluster_file
        return cluster_file.load(file) if file.exists() else None

    def _salt(self) -> bytes:
        try:
            key = self._layout.key(ADMIN).read_bytes()
        except FileNotFoundError:
            return os.urandom(32)
        return hmac.digest(key, f"salt of {self._project}".encode(), "sha256")


def _entrance(cluster: Cluster) -> Entrance:
    is_off = optional_parts.INGRESS in optional_parts.parse(cluster.disable)
    if is_off or not (cluster.default_ingress_class and (cluster.nodes or cluster.machine)):
        return Entrance()
    http, https = map(low_ports.listening_port, (80, 443))
    trusts_proxies = bool(cluster.trusted_proxy)
    if cluster.machine or cluster.load_balancer_pool:
        return Entrance(http, https, is_public=True, trusts_proxies=trusts_proxies)
    return Entrance(http, cluster.local_ingress_ports[1], trusts_proxies=trusts_proxies)


def _blobs(manifest: Descriptor, content: bytes) -> Sequence[Descriptor]:
    """Return the blobs that a manifest lists. Raises InvalidImage if they are too many or too
    large.
    """
    parsed = descriptors.manifest(content)
    blobs = [*{each.digest: each for each in (parsed.config, *parsed.layers)}.values()]
    if not all(_DIGEST.fullmatch(each.digest) and each.size > 0 for each in blobs):
        raise InvalidImage("the image's manifest has a malformed digest or size")
    if len(blobs) > BLOBS_MAX or manifest.size + sum(each.size for each in blobs) > BYTES_MAX:
        raise InvalidImage(
            f"the image exceeds the limit of {BYTES_MAX >> 30} GiB, compressed, in {BLOBS_MAX:,} "
            "blobs"
        )
    return blobs
