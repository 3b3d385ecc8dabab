"""The controller that fills aggregated ClusterRoles, such as `admin`, with the rules they
select.
"""

from podling.controlplane.controllers.context import ControllerContext
from podling.controlplane.controllers.controller import KeyController
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, Result
from podling.kube.objects import meta
from podling.kube.objects.cluster_roles import aggregated_rules
from podling.kube.objects.meta import Object
from podling.kube.patches import manager_entries


class ClusterRoleAggregationController(KeyController):
    """Keeps the rules of each aggregated ClusterRole equal to those of the roles that it
    selects.
    """

    name = "clusterrole-aggregation"

    def __init__(self, context: ControllerContext) -> None:
        super().__init__(context)
        self._client = context.client
        self._roles = context.informers.informer(kinds.CLUSTER_ROLE)
        self._aggregated: set[str] = set()

    async def _subscribe(self) -> None:
        await self._subscriptions.add(self._roles, self._role_changed)

    def _role_changed(self, key: str) -> None:
        """Enqueue all aggregated roles, since any of them may select the changed role or have
        selected it.
        """
        role = self._roles.get(key)
        if role is not None and role.get("aggregationRule"):
            self._aggregated.add(key)
        else:
            self._aggregated.discard(key)
        for name in self._aggregated:
            self._reconciler.enqueue(name)

    async def _reconcile(self, key: str) -> Result:
        role = self._roles.get(key)
        if role is None:
            return DONE
        rules = aggregated_rules(role, self._roles.objects())
        if not rules and _has_rules_of_its_author(role):
            return DONE  # Upstream applies no rules then, which removes only those that it owns.
        if rules is not None and rules != (role.get("rules") or []):
            metadata = {"uid": meta.uid(role), "resourceVersion": meta.resource_version(role)}
            patch = {"metadata": metadata, "rules": rules}
            await self._client.patch(kinds.CLUSTER_ROLE, key, patch)
        return DONE


def _has_rules_of_its_author(role: Object) -> bool:
    if "kubernetes.io/bootstrapping" in meta.labels(role):
        return False  # The API server creates these with rules that are already aggregated.
    owned = (entry["fieldsV1"] for entry in manager_entries.of(role))
    return any("f:rules" in fields and "f:aggregationRule" in fields for fields in owned)
