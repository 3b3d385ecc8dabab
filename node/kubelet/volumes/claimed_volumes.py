"""The PersistentVolumes behind a pod's claims, as the API server has them."""

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import database_roles, meta, volumes
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers.references import MissingReferenceError, VolumeError


class ClaimedVolumes:
    """Resolves a pod's claims to PersistentVolumes, with the kubelet's own API permissions."""

    def __init__(self, client: Client) -> None:
        self._client = client

    async def read(self, pod: Object) -> dict[str, Object]:
        """Return the PersistentVolume of each claim, by the name of the pod's volume.

        Raises VolumeError for a claim that is not usable, and the API client's errors.
        """
        found = {}
        for name, claim in volumes.claims_of(pod):
            try:
                found[name] = await self._volume(pod, claim)
            except MissingReferenceError as error:
                raise VolumeError(
                    f"Unable to attach or mount volumes: unmounted volumes=[{name}], unattached "
                    f"volumes=[], failed to process volumes=[{name}]: error processing PVC "
                    f"{meta.namespace(pod)}/{claim}: {error}"
                ) from None
        return found

    async def _volume(self, pod: Object, name: str) -> Object:
        namespace = meta.namespace(pod)
        try:
            claim = await self._client.get(kinds.PERSISTENT_VOLUME_CLAIM, name, namespace)
            if not volumes.is_bound(claim):
                raise MissingReferenceError("PVC is not bound")
            volume_name = claim["spec"]["volumeName"]
            volume = await self._client.get(kinds.PERSISTENT_VOLUME, volume_name)
        except NotFound as error:
            raise MissingReferenceError(f"failed to fetch PVC from API server: {error}") from None
        if (volume["spec"].get("claimRef") or {}).get("uid") != meta.uid(claim):
            raise MissingReferenceError(
                f'persistentvolume "{volume_name}" is not bound to claim "{namespace}/{name}"'
            )
        return database_roles.as_mounted(volume, pod)
