"""Creates the PersistentVolumeClaims for pods' `ephemeral` volumes. Each is owned by its pod.

Source: kube-controller-manager's ephemeral volume controller.
"""

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.event_recorder import WARNING
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta
from podling.kube.objects.errors import AlreadyExists, ApiError
from podling.kube.objects.meta import Object

CLAIM_INDEX = "controllers/ephemeral-claims"


class EphemeralVolumeController(Controller):
    """Creates a PersistentVolumeClaim for each `ephemeral` volume of each pod."""

    def __init__(self, context: ControllerContext, workers: int) -> None:
        super().__init__(context, kinds.POD, workers=workers, name="ephemeral-volume")
        self._claims = context.informers.informer(kinds.PERSISTENT_VOLUME_CLAIM)
        self.owners.add_index(CLAIM_INDEX, _ephemeral_claims)
        self.also(
            self._claims, lambda claim: self.owners.keys_by_index(CLAIM_INDEX, meta.key(claim))
        )

    def concerns(self, owner: Object) -> bool:
        return any("ephemeral" in volume for volume in owner["spec"].get("volumes") or ())

    async def reconcile(self, key: str) -> Result:
        pod = self.owners.get(key)
        if pod is None or meta.is_deleting(pod):
            return DONE
        for volume in pod["spec"].get("volumes") or ():
            if "ephemeral" in volume:
                await self._claim(pod, volume)
        return DONE

    async def _claim(self, pod: Object, volume: Object) -> None:
        name = f"{meta.name(pod)}-{volume['name']}"
        key = meta.join_key(meta.namespace(pod), name)
        claim = self._claims.get(key)
        if claim is None:
            try:
                claim = new_claim(pod, name, volume["ephemeral"]["volumeClaimTemplate"])
                await self.context.client.create(kinds.PERSISTENT_VOLUME_CLAIM, claim)
            except AlreadyExists:
                return  # The informer is about to show it.
            except ApiError as error:
                self._failed(pod, volume, f"create PVC {name}: {error}")
                raise
        elif (meta.controller_of(claim) or {}).get("uid") != meta.uid(pod):
            why = f"PVC {key} was not created for pod {meta.key(pod)} (pod is not owner)"
            self._failed(pod, volume, why)

    def _failed(self, pod: Object, volume: Object, why: str) -> None:
        text = f"ephemeral volume {volume['name']}: {why}"
        self.context.recorder.event(pod, WARNING, "FailedBinding", text)


def new_claim(pod: Object, name: str, template: Object) -> Object:
    given = meta.metadata(template)
    metadata = {field: given[field] for field in ("annotations", "labels") if field in given}
    metadata |= {
        "name": name,
        "namespace": meta.namespace(pod),
        "ownerReferences": [meta.controller_reference(pod)],
    }
    return {
        "apiVersion": "v1",
        "kind": kinds.PERSISTENT_VOLUME_CLAIM.kind,
        "metadata": metadata,
        "spec": template["spec"],
    }


def _ephemeral_claims(pod: Object) -> list[str]:
    """Index a pod by the keys of its claims, so that one that is deleted is created again."""
    listed = pod["spec"].get("volumes") or ()
    return [f"{meta.key(pod)}-{volume['name']}" for volume in listed if "ephemeral" in volume]
