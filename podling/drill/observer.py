"""Looks at the application five times a second, for whoever waits for something."""

from collections.abc import Callable, Sequence

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.drill import workloads
from podling.drill.workloads import Workload
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object
from podling.launcher import hollow_nodes
from podling.launcher.chaos.drill_faults import CLIENT_LABEL

LOOK_SECONDS = 0.2
_LOST = ("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")


class OutOfTime(Exception):
    """The budget has run out."""


class Observer:
    """The latest state of a namespace. Its methods raise ApiError and Unreachable."""

    def __init__(self, api: AdminClient, namespace: str, budget: Deadline) -> None:
        self.api = api
        self._namespace = namespace
        self._budget = budget
        self.pods: Sequence[Object] = ()
        self.workloads: dict[str, Workload] = {}

    def items(self, kind: Kind) -> list[Object]:
        return list(self.api.request("GET", kind.path(self._namespace))["items"])

    def look(self) -> None:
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
            if not self._budget.remaining:
                raise OutOfTime
            return bool(condition())

        try:
            return Deadline(seconds).wait_for(is_met, str, LOOK_SECONDS)
        except WaitTimeout:
            return False

    def trouble(self) -> str:
        return "; ".join(filter(None, (each.trouble() for each in self.workloads.values())))

    def ready_nodes(self, *, schedulable: bool = False) -> list[str]:
        """Return the real nodes that are in contact with the API."""
        return [
            meta.name(node)
            for node in self.api.request("GET", hollow_nodes.REAL)["items"]
            if conditions.status_of(node, "Ready") == conditions.TRUE
            and not any(taint["key"] in _LOST for taint in node["spec"].get("taints", ()))
            and not (schedulable and node["spec"].get("unschedulable"))
        ]

    def pods_on(self, node: str) -> list[Object]:
        """Return the node's running pods of all namespaces, except clients of the drill."""
        query = f"fieldSelector=spec.nodeName={node}&labelSelector=!{CLIENT_LABEL}"
        pods = self.api.request("GET", f"{kinds.POD.path()}?{query}")["items"]
        return list(filter(pod_state.is_active, pods))

    def serving(self) -> set[str]:
        """Return the workloads that have an endpoint of a Service."""
        addresses = {
            address
            for each in self.items(kinds.ENDPOINT_SLICE)
            for endpoint in each.get("endpoints") or ()
            for address in endpoint["addresses"]
        }
        return {workloads.owner(p) for p in self.pods if p["status"].get("podIP") in addresses}
