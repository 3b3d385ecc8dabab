"""Makes a promoted standby's pod the application's database, without waiting for any controller.

The controllers may have run on the lost machine. When they are back, they find what they would have
made themselves. Each change can be repeated. These functions raise the API client's errors.
"""

import asyncio
import contextlib

from podling.kube import kinds
from podling.kube.objects import endpoint_slices, meta, pod_state
from podling.kube.objects.database_roles import STANDBY_POD, Roles, is_standby
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.kube.objects.service_annotations import FENCED
from podling.operate.databases import standby_pods
from podling.operate.databases.records import Records


async def lead_application(records: Records, roles: Roles) -> None:
    """Replace the former primary's pod with the standby's, in its ReplicaSet and its Services."""
    assert roles.standby is not None
    client, namespace, number = records.client, records.namespace, str(roles.standby.number)
    listed, services = await asyncio.gather(
        client.list(kinds.POD, namespace), client.list(kinds.SERVICE, namespace)
    )
    pods = [each for each in listed.items if records.is_claimed_by(each)]
    here = (each for each in pods if pod_state.node_name(each) == roles.standby.node)
    own: Object = next((e for e in here if meta.labels(e).get(STANDBY_POD, number) == number), {})
    former = standby_pods.servers([e for e in pods if e is not own and not is_standby(e)])
    labels = standby_pods.original(own).get("labels") or {}
    selecting = [
        meta.name(each)
        for each in services.items
        if (selector := each["spec"].get("selector")) and selector.items() <= labels.items()
    ]
    for lost in [*filter(None, map(standby_pods.address, former))][:1]:
        fence = {"metadata": {"annotations": {FENCED: f"{lost} {roles.generation}"}}}
        for name in selecting:
            await client.patch(kinds.SERVICE, name, fence, namespace)
    # These go first, or the ReplicaSet could choose the new pod as the one too many.
    for pod in former:
        await records.delete_pod(pod, 0)
    if is_standby(own):  # Without it, the ReplicaSet starts a pod when the claim leads here.
        metadata = standby_pods.original(own) | {"labels": {**labels, STANDBY_POD: None}}
        patch = {"metadata": metadata | {"uid": meta.uid(own)}}
        await client.patch(kinds.POD, meta.name(own), patch, namespace)
    remaining = {*map(meta.uid, listed.items)} - {*map(meta.uid, former)}
    for name in selecting if standby_pods.address(own) else ():
        await _route(records, name, own, remaining)


async def _route(records: Records, service: str, pod: Object, remaining: set[str]) -> None:
    """List a pod in place of those that are gone. `remaining` has the UIDs of all others."""
    selector = (
        f"{endpoint_slices.SERVICE_NAME_LABEL}={service},"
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
        kept = [it for it in listed if it.get("targetRef", {}).get("uid") in remaining]
        # If a controller has already removed the former pod, it adds the new one too.
        if len(kept) < len(listed):
            kept = [it for it in kept if it["addresses"] != own["addresses"]]
            with contextlib.suppress(NotFound):
                await records.client.update(kind, each | {"endpoints": [*kept, own]})
