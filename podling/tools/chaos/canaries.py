"""The canaries: one pod on each real node, which reports what reaches it.

Their logs are read from the disk. That works without the API and in any network, and it causes no
request of a node, which could make it notice a broken replica.
"""

import contextlib
import itertools
import threading
from collections import defaultdict
from collections.abc import Collection, Mapping
from functools import partial
from pathlib import Path

from podling.cluster.layout import Layout
from podling.kube import kinds
from podling.kube.objects import meta, pod_state
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.chaos import refusals, workload
from podling.tools.chaos.any_replica import AnyReplica
from podling.tools.chaos.fault_verdict import Call
from podling.tools.chaos.observer import View
from podling.tools.chaos.refusals import Refusals

IMAGE = "podling-chaos-canary"
SCRIPT = Path(__file__).with_name("canary_script.py")
CHANGES = ("ConfigMap", "DNS", "Service")
"""What a canary reports of each change."""
FIRST_CHANGE = "web"


class Canaries:
    """Methods that use the API raise as `AnyReplica` does, and are safe to repeat."""

    def __init__(
        self,
        api: AnyReplica,
        namespace: str,
        domain: str,
        nodes: Mapping[str, Layout],
        refused: Refusals | None = None,
    ) -> None:
        self._refusals = refused or Refusals()
        self._has_config = False
        self._api = api
        self._namespace = namespace
        self._domain = f"{namespace}.svc.{domain}"
        self._layouts = nodes
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()
        self._offsets: dict[Path, int] = defaultdict(int)
        self._facts: dict[str, set[str]] = defaultdict(set)
        self._calls: dict[str, list[Call]] = defaultdict(list)
        self._change = FIRST_CHANGE
        self.names = {node: self.new_name("canary") for node in nodes}
        """The current canary of each node."""
        self.retired: set[str] = set()
        """The pods that the run itself has crashed or deleted."""
        self.refused: dict[str, str] = {}
        """The nodes whose current canary was not admitted, each with the reason."""

    def new_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self._numbers)}"

    def create_objects(self) -> None:
        config = workload.register("canary", FIRST_CHANGE)
        create = partial(self._api.create, kinds.CONFIG_MAP.path(self._namespace), config)
        self._has_config = self._has_config or self._refusals.attempt(
            create, refusals.CONFIG_CHANGES
        )
        alias = self._alias(FIRST_CHANGE)
        create = partial(self._api.create, kinds.SERVICE.path(self._namespace), alias)
        self._refusals.attempt(create, refusals.SERVICE_CHANGES)

    def changes(self) -> list[str]:
        """Return those of `CHANGES` that the cluster admits."""
        needs = refusals.CONFIG_CHANGES, refusals.SERVICE_CHANGES, refusals.SERVICE_CHANGES
        return [
            what for what, need in zip(CHANGES, needs, strict=True) if need not in self._refusals
        ]

    def change(self, name: str) -> None:
        """Create the Service `name`, and put that name into the ConfigMap and into DNS."""
        if name == self._change:
            return
        space = self._namespace

        def change_config() -> None:
            self._api.patch(kinds.CONFIG_MAP.path(space, "canary"), {"data": {"value": name}})

        def change_service() -> None:
            self._api.create(kinds.SERVICE.path(space), workload.service(name))
            self._api.patch(kinds.SERVICE.path(space, "latest"), self._alias(name))
            if self._change != FIRST_CHANGE:
                self._delete(kinds.SERVICE.path(space, self._change))

        self._refusals.attempt(change_config, refusals.CONFIG_CHANGES)
        self._refusals.attempt(change_service, refusals.SERVICE_CHANGES)
        self._change = name

    def replace(self, node: str) -> None:
        """Have `reconcile` replace a canary. One that has crashed would restart ever later."""
        self._read(node, self.names[node])
        self.names[node] = self.new_name("canary")

    def reconcile(self, view: View, nodes: Collection[str]) -> None:
        """Create the missing canaries of these nodes, and delete the replaced ones."""
        for node in self.names.keys() & nodes:
            pod = view.pods.get(self.names[node])
            if (pod and not pod_state.is_active(pod)) or self.names[node] in self.retired:
                self.replace(node)
            if self.names[node] not in view.pods:
                self._create(node)
        for name, pod in view.pods.items():
            is_replaced = name.startswith("canary-") and name not in self.names.values()
            if is_replaced and pod_state.node_name(pod) in nodes and not meta.is_deleting(pod):
                self.retired.add(name)
                self._delete(kinds.POD.path(self._namespace, name))

    def _create(self, node: str) -> None:
        """A refusal need not last, since a quota has room again once a replaced canary is gone."""
        try:
            self._api.create(kinds.POD.path(self._namespace), self._pod(node))
        except ApiError as error:
            if not refusals.is_refusal(error.message):
                raise
            self.refused[node] = error.message
        else:
            self.refused.pop(node, None)

    def _delete(self, path: str) -> None:
        """No check depends on it, so it may be refused."""
        self._refusals.attempt(partial(self._api.delete, path))

    def works(self, node: str) -> bool:
        """Return whether the node's canary has reached all that there is to reach."""
        if refusals.SERVICE_CHANGES not in self._refusals:
            return self.has_seen(node, f"Service {FIRST_CHANGE}")
        if refusals.TRAFFIC not in self._refusals:
            return any(call.succeeded for call in self.calls(node))
        return self.starts(node) > 0

    def has_seen(self, node: str, fact: str) -> bool:
        return fact in self._read(node, self.names[node])

    def starts(self, node: str, name: str = "") -> int:
        """Return how often the program of a canary, by default the current one, has started."""
        facts = self._read(node, name or self.names[node])
        return sum(each.startswith("started ") for each in facts)

    def calls(self, node: str) -> list[Call]:
        """Return the requests that the node's canaries have sent to the Service."""
        self._read(node, self.names[node])
        return self._calls[node]

    def _read(self, node: str, name: str) -> set[str]:
        logs = self._layouts[node].data(node) / "log" / "pods"
        with self._lock:
            with contextlib.suppress(OSError):  # The logs go with their pod.
                for path in sorted(logs.glob(f"{self._namespace}_{name}_*/canary/*.log")):
                    for line in self._new_lines(path):
                        match line.split()[1:]:
                            case ["stdout", "F", "call", start, end, result]:
                                call = Call(float(start), float(end), result == "True")
                                self._calls[node].append(call)
                            case ["stdout", "F", *fact]:
                                self._facts[name].add(" ".join(fact))
            return set(self._facts[name])

    def _new_lines(self, path: Path) -> list[str]:
        with path.open("rb") as file:
            file.seek(self._offsets[path])
            lines = [line for line in file.read().splitlines(True) if line.endswith(b"\n")]
        self._offsets[path] += sum(map(len, lines))
        return [line.decode(errors="replace") for line in lines]

    def _alias(self, service: str) -> Object:
        spec = {"type": "ExternalName", "externalName": f"{service}.{self._domain}"}
        return {"metadata": {"name": "latest"}, "spec": spec}

    def _pod(self, node: str) -> Object:
        variables = {"CONFIG": "/config", "DOMAIN": f"{self._domain}.", "PORT": str(workload.PORT)}
        container: Object = {
            "name": "canary",
            "image": IMAGE,
            "env": [{"name": name, "value": value} for name, value in variables.items()],
        }
        spec = {"nodeName": node, "containers": [container], "terminationGracePeriodSeconds": 1}
        if self._has_config:
            container["envFrom"] = [{"configMapRef": {"name": "canary"}}]
            container["volumeMounts"] = [{"name": "config", "mountPath": variables["CONFIG"]}]
            spec["volumes"] = [{"name": "config", "configMap": {"name": "canary"}}]
        spec |= workload.token_volume(self._refusals)
        return {"metadata": {"name": self.names[node], "labels": {"app": "canary"}}, "spec": spec}
