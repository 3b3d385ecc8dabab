"""Makes API requests as the operator's user, and records the equivalent kubectl commands."""

from collections.abc import Callable
from typing import Any

from podling.kube import kinds
from podling.kube.objects import errors, meta
from podling.kube.objects.meta import Object
from podling.tools.explore.errors import Declined
from podling.tools.explore.observing.fields import Key
from podling.tools.explore.planning import kubectl
from podling.tools.explore.running.run import Run
from podling.tools.explore.trying import complaints
from podling.tools.harness import served_kinds

POLICY = Key(kinds.MUTATING_ADMISSION_POLICY.kind, "admissionregistration.k8s.io", "", "explore")


class User:
    """The simulated user of one run. A request that the API refuses raises Declined."""

    def __init__(self, run: Run, usual: set[str]) -> None:
        self.run = run
        self.usual = usual
        """The texts of the expected refusals and signals, which the checks ignore."""
        self.commands: list[str] = []
        self.patience = run.patience.seconds

    def create(self, obj: Object) -> None:
        self.commands.append(kubectl.create(obj))
        self.run.journal.versions[Key.of(obj)] = obj["apiVersion"]
        self._request("POST", Key.of(obj), obj)

    def get(self, key: Key) -> Object:
        return dict(self._request("GET", key))

    def patch(self, key: Key, change: Object | list[Object]) -> None:
        self.commands.append(kubectl.patch(key, change))
        kind = "json" if isinstance(change, list) else "merge"
        self._request("PATCH", key, change, content_type=f"application/{kind}-patch+json")

    def delete(self, key: Key) -> None:
        self.commands.append(kubectl.command("delete", key, "--wait=false"))
        self._request("DELETE", key, {"propagationPolicy": "Background"})

    def copy_namespace(self, source: str, name: str) -> None:
        """Create a namespace with the Secrets, ConfigMaps and ServiceAccounts of `source`."""
        self.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        for kind in (kinds.SECRET, kinds.CONFIG_MAP, kinds.SERVICE_ACCOUNT):
            for each in self.run.parent.api.request("GET", kind.path(source))["items"]:
                kept = {"labels": meta.labels(each), "annotations": meta.annotations(each)}
                metadata = kept | {"name": meta.name(each)}
                head = {"apiVersion": "v1", "kind": kind.kind, "metadata": metadata}
                self.run.cluster.apply(each | head, namespace=name)
        self.commands.append(f"# Copy the Secrets and ConfigMaps that it needs from {source}.")

    def mutate_new_pods(self, change: str) -> None:
        """Mutate new pods with `restartPolicy: Always`, like a webhook. `change` is in CEL."""
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
        mutation = {"patchType": "JSONPatch", "jsonPatch": {"expression": change}}
        spec = {
            "matchConstraints": {"resourceRules": [rule | {"operations": ["CREATE"]}]},
            "matchConditions": [
                {"name": "a", "expression": 'object.spec.restartPolicy == "Always"'}
            ],
            "mutations": [mutation],
            "reinvocationPolicy": "Never",
        }
        head = {"apiVersion": f"{POLICY.group}/v1", "metadata": {"name": POLICY.name}}
        self.create(head | {"kind": POLICY.kind, "spec": spec})
        self.create(head | {"kind": f"{POLICY.kind}Binding", "spec": {"policyName": POLICY.name}})

    def wait(self, is_wrong: Callable[[], object] = bool) -> None:
        """Wait until the cluster rests, and longer while something is wrong. Raises Stuck."""
        run = self.run

        def is_over() -> bool:
            if not run.is_resting(run.patience.rest):
                return False
            is_refused = complaints.refusals(run, self.usual)
            patience = run.patience.seconds if is_refused else self.patience
            # A heartbeat may keep the cluster from ever being idle for that long.
            is_late = run.pace.idle >= patience or run.pace.stalled >= 2 * patience
            return is_late or not (is_refused or is_wrong())

        run.seconds_max = run.scenario.timeout + run.patience.takeover * run.has_fault
        run.wait(lambda: run.is_resting(run.patience.rest))
        run.seconds_max += 2 * max(self.patience, run.patience.seconds)
        run.wait(is_over)

    def _request(self, method: str, key: Key, body: object = None, **options: Any) -> Any:
        api = self.run.cluster.api
        head = {"apiVersion": self.run.journal.versions.get(key, "v1"), "kind": key.kind}
        path = served_kinds.of(api, head).path(key.namespace, "" if method == "POST" else key.name)
        self.run.pace.elapsed = 0
        self.run.pace.reset_idle()
        try:
            return api.request(method, path, body, **options)
        except errors.ApiError as error:
            message = self.run.redacted_tail(error.message)
            raise Declined(f"the API refuses the trial's {key.kind} ({message})") from None
