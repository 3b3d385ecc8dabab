"""Makes a promoted standby's pod the application's database, without waiting for any controller.

The controllers may have run on the lost machine. When they are back, they find what they would have
made themselves. Each change can be repeated. These functions raise the API client's errors.
"""

import contextlib
from typing import Final

from podling.kube import kinds
from podling.kube.objects import endpoint_slices, meta, pod_state
from podling.kube.objects.database_roles import STANDBY_POD, Roles, is_standby
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.operate.databases import standby_pods
from podling.operate.databases.records import Records

FENCED: Final = "podling.io/fenced"


async def lead_application(records: Records, roles: Roles) -> None:
    """Replace the former primary's pod with the standby's, in its ReplicaSet and its Services."""
    assert roles.standby is not None
    node, number = roles.standby.node, str(roles.standby.number)
    pods = await records.fresh_pods()
    here = [each for each in pods if pod_state.node_name(each) == node]
    own = next((e for e in here if meta.labels(e).get(STANDBY_POD, number) == number), None)
    former = standby_pods.servers([e for e in pods if e is not own and not is_standby(e)])
    # These go first, or the ReplicaSet could choose the new pod as the one too many.
    for pod in former:
        await records.delete_pod(pod, 0)
    if own is None or not (labels := standby_pods.original(own).get("labels")):
        return  # The ReplicaSet starts a pod when the claim leads here.
    if is_standby(own):
        metadata = standby_pods.original(own) | {"labels": {**labels, STANDBY_POD: None}}
        patch = {"metadata": metadata | {"uid": meta.uid(own)}}
        await records.client.patch(kinds.POD, meta.name(own), patch, records.namespace)
    lost = next(filter(None, map(standby_pods.address, former)), "")
    for service in (await records.client.list(kinds.SERVICE, records.namespace)).items:
        selector = service["spec"].get("selector")
        if selector and selector.items() <= labels.items() and standby_pods.address(own):
            if lost:
                patch = {"metadata": {"annotations": {FENCED: f"{lost} {roles.generation}"}}}
                await records.client.patch(
                    kinds.SERVICE, meta.name(service), patch, records.namespace
                )
            await _route(records, service, own, {*map(meta.uid, former)})


async def _route(records: Records, service: Object, pod: Object, former: set[str]) -> None:
    selector = (
        f"{endpoint_slices.SERVICE_NAME_LABEL}={meta.name(service)},"
        f"{endpoint_slices.MANAGED_BY_LABEL}={endpoint_slices.CONTROLLER}"
    )
    kind, namespace = kinds.ENDPOINT_SLICE, records.namespace
    reference = {"kind": "Pod", "namespace": namespace, "name": meta.name(pod)}
    own = {
        "addresses": [standby_pods.address(pod)],
        "conditions": {"ready": True, "serving": True, "terminating": False},
        "nodeName": pod_state.node_name(pod),
        "targetRef": reference | {"uid": meta.uid(pod)},
    }
    for each in (await records.client.list(kind, namespace, label_selector=selector)).items:
        listed = each.get("endpoints") or []
        kept = [it for it in listed if it.get("targetRef", {}).get("uid") not in former]
        # If a controller has already removed the former pod, it adds the new one too.
        if len(kept) < len(listed):
            kept = [it for it in kept if it["addresses"] != own["addresses"]]
            with contextlib.suppress(NotFound):
                await records.client.update(kind, each | {"endpoints": [*kept, own]})
