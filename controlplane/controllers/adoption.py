"""Adopts and releases an owner's child objects, as `ownership` decides.

Before the first child is adopted, a live GET confirms that the owner exists. With a stale cache, a
deleted owner would otherwise adopt the child, and garbage collection would then delete it.

Source: kube-controller-manager's ControllerRefManager and RecheckDeletionTimestamp.
"""

from podling.controlplane.controllers import indexes, ownership
from podling.controlplane.controllers.ownership import USUAL, Terms
from podling.kube.client.client import Client
from podling.kube.control.informer import Informer
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object


async def claim_children(
    client: Client, kind: Kind, owner: Object, children: Informer, terms: Terms = USUAL
) -> list[Object]:
    """Adopt and release children of `owner`, an object of `kind`, and return those it now controls.

    Raises SelectorError if the owner's selector is invalid, and NotFound if the owner is gone.
    """
    selector = ownership.selector(owner)
    claims = ownership.claim(owner, selector, indexes.candidates(children, owner, selector), terms)
    if claims.adopt:
        await _confirm(client, kind, owner)
    for child in claims.adopt:
        patch = ownership.adoption_patch(child, owner, terms.finalizer)
        adopted = await _patch(client, children.kind, child, patch)
        if adopted is not None:
            claims.mine.append(adopted)
    for child in claims.release:
        await _patch(client, children.kind, child, ownership.release_patch(child, owner))
    return claims.mine


async def _confirm(client: Client, kind: Kind, owner: Object) -> None:
    name = meta.name(owner)
    fresh = await client.get(kind, name, meta.namespace(owner))
    if meta.uid(fresh) != meta.uid(owner) or meta.is_deleting(fresh):
        raise NotFound(kind=kind, name=name)


async def _patch(client: Client, kind: Kind, child: Object, patch: Object) -> Object | None:
    """Patch a child and return it, or None if it is gone."""
    try:
        return await client.patch(kind, meta.name(child), patch, meta.namespace(child))
    except NotFound:
        return None
