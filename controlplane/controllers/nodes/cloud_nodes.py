"""Keeps Nodes in sync with their cloud instances, and deletes a Node whose instance is gone.

Source: cloud-controller-manager's node and node lifecycle controllers.
"""

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import Controller
from podling.controlplane.controllers.nodes.cloud_provider import CloudProvider
from podling.kube import kinds
from podling.kube.control.event_recorder import NORMAL
from podling.kube.control.reconciler import DONE, RequeueAfter, Result
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import NotFound

RECHECK = 5.0
"""Seconds between checks of a node that is not ready, whose instance may have been deleted."""


class CloudNodeController(Controller):
    """Records each Node's cloud instance in the Node, and deletes Nodes whose instance is gone."""

    def __init__(self, context: ControllerContext, provider: CloudProvider) -> None:
        super().__init__(context, kinds.NODE, name="cloud-node")
        self._provider = provider

    async def reconcile(self, key: str) -> Result:
        node = self.owners.get(key)
        if node is None or meta.is_deleting(node):
            return DONE
        provider_id = (node.get("spec") or {}).get("providerID")
        own = f"{self._provider.name}://{key}"
        if not provider_id and key in await self._provider.instances():
            await self.context.client.patch(kinds.NODE, key, {"spec": {"providerID": own}})
        # Other Nodes are hollow, of another provider, or were registered by hand.
        if provider_id != own or conditions.status_of(node, "Ready") == conditions.TRUE:
            return DONE
        if key in await self._provider.instances():
            return RequeueAfter(RECHECK, repeats=True)
        text = f"Deleting node {key} because it does not exist in the cloud provider"
        self.context.recorder.event(node, NORMAL, "DeletingNode", text)
        await self._delete(key, meta.uid(node))
        return DONE

    async def _delete(self, name: str, uid: str) -> None:
        try:
            await self.context.client.delete(kinds.NODE, name, uid=uid)
        except NotFound:
            return
