"""Reads the application's objects from the API, and polls five times a second during waits."""

from collections.abc import Callable, Sequence

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.waiting import Deadline, WaitTimeout, no_message
from podling.diagnosis import local_volumes
from podling.diagnosis.pods.volumes import pinned_node
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, database_roles, meta, pod_state, volume_state
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.meta import Object
from podling.launcher import hollow_nodes
from podling.tools.drill import workloads
from podling.tools.drill.drill_faults import CLIENT_LABEL
from podling.tools.drill.record import Record
from podling.tools.drill.workloads import Workload

POLL_SECONDS = 0.2
_SETTINGS = kinds.SERVICE, kinds.SECRET, kinds.CONFIG_MAP, kinds.INGRESS, kinds.NETWORK_POLICY
_LOST = ("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")


class OutOfTime(Exception):
    """The budget has run out."""


class Observer:
    """The latest state of a namespace. Its methods raise ApiError and Unreachable."""

    def __init__(self, api: AdminClient, namespace: str, domain: str, budget: Deadline) -> None:
        self.api = api
        self._namespace = namespace
        self.domain = domain
        self.budget = budget
        self.pods: Sequence[Object] = ()
        self.workloads: dict[str, Workload] = {}

    def items(self, kind: Kind) -> list[Object]:
        return list(self.api.request("GET", kind.path(self._namespace))["items"])

    def refresh(self) -> None:
        # Controllers come first, so that the pods are never older than a status that counts them.
        controllers = {
            f"{name}/{meta.name(each)}": each
            for name, kind in workloads.KINDS.items()
            for each in self.items(kind)
        }
        self.pods = self.items(kinds.POD)
        self.workloads = workloads.group(controllers, self.pods, self.workloads)

    def wait(self, condition: Callable[[], object], seconds: float) -> bool:
        """Return whether the condition came true in time. Raises OutOfTime."""

        def is_met() -> bool:
            if not self.budget.remaining:
                raise OutOfTime
            return bool(condition())

        try:
            return Deadline(seconds).wait_for(is_met, no_message, POLL_SECONDS)
        except WaitTimeout:
            return False

    def why_unhealthy(self) -> str:
        return "; ".join(filter(None, (each.why_unhealthy() for each in self.workloads.values())))

    def ready_nodes(self, *, schedulable: bool = False) -> list[str]:
        """Return the real nodes that are in contact with the API."""
        return [
            meta.name(node)
            for node in self.api.request("GET", hollow_nodes.REAL)["items"]
            if conditions.status_of(node, "Ready") == conditions.TRUE
            and not any(taint["key"] in _LOST for taint in node["spec"].get("taints", ()))
            and not (schedulable and node["spec"].get("unschedulable"))
        ]

    def has_moving_volumes(self) -> bool:
        """Return whether a drain would take one of the namespace's volumes to another machine."""
        found = local_volumes.among(self.items(kinds.PERSISTENT_VOLUME))
        return any(each.record and each.claim.startswith(f"{self._namespace}/") for each in found)

    def have_standbys_caught_up(self) -> bool:
        """Return whether each of the namespace's databases with standbys has a current one."""
        found = local_volumes.among(self.items(kinds.PERSISTENT_VOLUME))
        own = (each.roles for each in found if each.claim.startswith(f"{self._namespace}/"))
        return all(each.current or each.obstacle or not each.numbers for each in own if each)

    def pods_on(self, node: str) -> list[Object]:
        """Return the node's running pods of all namespaces, except clients of the drill."""
        query = f"fieldSelector=spec.nodeName={node}&labelSelector=!{CLIENT_LABEL}"
        pods = self.api.request("GET", f"{kinds.POD.path()}?{query}")["items"]
        return list(filter(pod_state.is_active, pods))

    def endpoints(self) -> set[tuple[str, str]]:
        """Return each Service's cluster IP, or else its name, with each of its ready addresses."""
        addresses = {meta.name(e): e["spec"].get("clusterIP") for e in self.items(kinds.SERVICE)}
        found = set()
        for each in self.items(kinds.ENDPOINT_SLICE):
            name = meta.labels(each).get(SERVICE_NAME_LABEL, "")
            service = name if addresses.get(name) in (None, "None") else addresses[name]
            for endpoint in each.get("endpoints") or ():
                if endpoint.get("conditions", {}).get("ready") is not False:
                    found.add((service, endpoint["addresses"][0]))
        return found

    def settings(self) -> dict[str, object]:
        """Return each field that running pods rely on, by a name such as `Service web: ports`."""
        return {
            f"{kind.kind} {meta.name(each)}: {key}": value
            for kind in _SETTINGS
            for each in self.items(kind)
            if meta.labels(each).get("owner") != "helm"
            for key, value in (each.get("spec") or each.get("data") or {}).items()
        }

    def warnings(self) -> list[Object]:
        selector = "type=Warning,reason!=ImageNotPulled"  # Each start of a stand-in has that one.
        path = f"{kinds.EVENT.path(self._namespace)}?fieldSelector={selector}"
        return list(self.api.request("GET", path)["items"])

    def survey(self, record: Record) -> None:
        """Add the Services, disruption budgets, autoscalers, volumes and pod IPs to a record."""
        owners = {each.address: each.workload for each in record.lives.values()}
        for each in self.items(kinds.ENDPOINT_SLICE):
            behind = {owners.get(one["addresses"][0], "") for one in each.get("endpoints") or ()}
            record.serving |= behind - {""}
            if each.get("ports"):
                record.called |= behind - {""}
            if len(each.get("ports") or ()) == 1:
                record.ports |= dict.fromkeys(behind, each["ports"][0].get("port"))
        record.budgets = self.items(kinds.POD_DISRUPTION_BUDGET)
        for each in self.items(kinds.HORIZONTAL_POD_AUTOSCALER):
            target = each["spec"]["scaleTargetRef"]
            record.autoscalers[f"{target['kind'].lower()}/{target['name']}"] = meta.name(each)
        for each in self.items(kinds.PERSISTENT_VOLUME):
            claim = each["spec"].get("claimRef") or {}
            if claim.get("namespace") == self._namespace and (node := pinned_node(each)):
                record.claim_nodes[claim["name"]] = node
                if (stored := volume_state.of(each)) and stored.holder:
                    record.copied_claims.add(claim["name"])
                if (roles := database_roles.of(each)) and roles.current:
                    record.guarded_claims.add(claim["name"])
        pods = self.api.request("GET", f"{kinds.POD.path()}?labelSelector=!{CLIENT_LABEL}")["items"]
        for pod in filter(pod_state.is_active, pods):
            if not pod["spec"].get("hostNetwork") and (address := pod["status"].get("podIP")):
                record.pod_addresses.add(address)
