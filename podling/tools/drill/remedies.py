"""Chooses the remedy for a finding, given what the application has already. Pure."""

import itertools
import json
import math
import re
from collections.abc import Sequence
from typing import NamedTuple

from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object
from podling.tools.drill import causes, drills, revival
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import NEVER, PodHistory, Record

SHORT_GRACE_SECONDS = 3.0
GRACE_SECONDS = 30
HOSTNAME = "kubernetes.io/hostname"
_RECREATE = {"type": "Recreate", "rollingUpdate": None}
_TEXTS = {
    causes.CUT_OFF: "On SIGTERM, finish the requests in flight and close kept connections, and "
    "only then exit.",
    causes.KEEPS_CONNECTIONS: "After SIGTERM, close idle connections, and send `Connection: close` "
    "with each response.",
    causes.STALE_ADDRESS: "Call the pods at the cluster IP of a Service without "
    "`publishNotReadyAddresses`. A caller that keeps pods' addresses must renew them sooner.",
    causes.CALLED_UNREADY: "Call the pods through a Service without `publishNotReadyAddresses`.",
    causes.FAILS_IN_SHUTDOWN: "On SIGTERM, keep serving until the server has closed its "
    "connections, and only then close what the requests need, such as the database.",
    causes.NO_RECONNECT: "When a connection fails or times out, resolve the name and reconnect.",
    causes.DEAD_CONNECTION: "A dead machine closes no connection. Have the client send keepalive "
    "pings with a timeout, or close a connection on which a call timed out.",
    causes.DROPS_JOBS: "Remove a job from its queue only when it is done, and deliver the jobs of "
    "a dead worker again. On SIGTERM, finish the current job.",
    causes.CRASHES: "Handle the loss of a connection, also of an idle one, instead of exiting.",
    causes.LIVENESS: "Let the liveness probe check only the container itself, and leave its "
    "dependencies to the readiness probe. A slow start needs a longer startup probe.",
    causes.SELECTOR_CHANGED: "Keep labels that change, such as a version, out of the Service's "
    "selector, or change it only when the new pods are Ready.",
    causes.SECRET_CHANGED: "Keep the value across upgrades: give it in Helm's values, or reuse it "
    "with `lookup`. To rotate it, let the server accept both values for a time.",
    causes.RESETS_REPLICAS: "Leave `replicas` out of the manifest of a workload that has an "
    "autoscaler. The upgrade that removes the field still resets it once.",
}
_LAST_COMMAND = re.compile(r"(?s)((?:.*(?:;|&&|\n))?\s*(?:\w+=\S*\s+)*)((?:>&|[^;|&\n])+)")


class Remedy(NamedTuple):
    text: str
    patches: Sequence[Sequence[str]] = ()
    """The arguments of the kubectl commands that carry it out."""


class Adviser:
    """Has a method for each cause whose remedy depends on the application's objects."""

    def __init__(self, finding: Finding, record: Record, lag: float) -> None:
        self._finding = finding
        self._record = record
        self._sleep = math.ceil(lag) + 3
        self._pods = [each for each in record.lives.values() if each.workload == finding.workload]
        named = (each for each in self._pods if each.name == finding.pod)
        self._pod = next(named, PodHistory("", "", 0.0))
        self._controller = record.controllers.get(finding.workload)
        template = self._controller["spec"]["template"] if self._controller else {}
        self._spec: Object = template.get("spec") or self._pod.spec
        self._container = _find_container(self._spec, finding.container)
        self._budgets = [
            each
            for each in record.budgets
            if label_selectors.from_object(each["spec"].get("selector")).matches(
                meta.labels(template)
            )
        ]

    def remedy(self) -> Remedy:
        cause = self._finding.cause
        if cause in (causes.ONE_REPLICA, causes.RECREATE) and any(p.claims for p in self._pods):
            return self._one_writer()
        if cause == causes.UNKNOWN and self._record.drill.kind in drills.ABRUPT:
            return Remedy("If the application's own failover takes longer, raise `--recovery`.")
        if cause == causes.UNKNOWN and self._record.quiet:
            return Remedy("If its callers keep connections, have them test each one before use.")
        if cause == causes.DROPS_JOBS and self._finding.workload in self._record.needed:
            return Remedy(
                "Mark work as done only when its result exists. At each start, go through all "
                "objects or jobs, since some have arrived or were begun while no pod ran."
            )
        advise = {
            causes.NO_PRE_STOP: self._pre_stop,
            causes.SIDECAR_FIRST: self._native_sidecar,
            causes.SWALLOWED: self._exec,
            causes.IGNORES_SIGTERM: self._exit_in_time,
            causes.READY_TOO_SOON: self._probe,
            causes.ONE_REPLICA: self._second_replica,
            causes.RECREATE: self._rolling_update,
            causes.ONE_NODE: self._spread,
            causes.NO_BUDGET: self._budget,
            causes.BUDGET_BLOCKS: self._budget,
            causes.STUCK: self._unblock,
            causes.LOST_DATA: self._storage,
        }.get(cause)
        found = advise() if advise else Remedy(_TEXTS.get(cause, ""))
        # An operator would undo a patch of its workload.
        is_own = self._controller is not None and meta.controller_of(self._controller) is None
        return found if is_own else Remedy(found.text)

    def _one_writer(self) -> Remedy:
        accept = f"accept the outage with `--ignore {self._finding.cause}`."
        for pod, claim in revival.held_pods(self._record):
            if pod.workload == self._finding.workload:
                tied = f"Its claim {claim} is tied to {pod.node}."
                return Remedy(f"{tied} {revival.remedy(self._record, claim)} Otherwise, {accept}")
        if any(each.claims & self._record.guarded_claims for each in self._pods):
            return Remedy(
                "A standby needs some seconds to take over, and does not for a mere restart. Have "
                f"the database's callers reconnect and retry, or {accept}"
            )
        return Remedy(
            "Two pods on one volume can destroy its data. Use the application's own "
            f"replication, or {accept}"
        )

    def _pre_stop(self) -> Remedy:
        name = self._finding.container
        hook = _hook(self._container)
        if hook and hook != _hook(_find_container(self._pod.spec, name)):
            return Remedy(
                "The new pods have a different `preStop` hook. Drill a rollout to judge it."
            )
        grace = self._spec.get("terminationGracePeriodSeconds", GRACE_SECONDS)
        text = f"Add a `preStop` sleep of at least {self._sleep} seconds to the container {name}"
        if hook:
            seconds = self._pod.signals[name] - self._pod.leaving
            text = (
                f"The `preStop` hook of the container {name} ended after {seconds:.0f} s. Make it "
                f"last {self._sleep} seconds, within the grace period"
            )
        text += ", so that the pod serves until every node knows that it is leaving."
        words = hook.get("exec", {}).get("command", ["sleep"] if "httpGet" not in hook else [])
        if not re.fullmatch(r"(\S*sh -c )?\S*sleep[ \d.s]*", " ".join(words)):
            return Remedy(text)  # The hook has other work too.
        sleep: Object = {"sleep": {"seconds": self._sleep}, **dict.fromkeys(hook.keys() & {"exec"})}
        change: Object = {"containers": [{"name": name, "lifecycle": {"preStop": sleep}}]}
        for other in self._spec.get("containers", ()):  # The server may need them.
            if other["name"] != name and not _hook(other):
                lifecycle = {"preStop": {"sleep": sleep["sleep"]}}
                change["containers"].append({"name": other["name"], "lifecycle": lifecycle})
        if grace < self._sleep + SHORT_GRACE_SECONDS:
            change["terminationGracePeriodSeconds"] = self._sleep + GRACE_SECONDS
        return Remedy(text, [self._pod_patch(change)])

    def _native_sidecar(self) -> Remedy:
        name = self._finding.container
        if not self._container:
            return Remedy(f"The new pods have no container {name}. Drill a rollout to judge them.")
        own = f"/spec/template/spec/containers/{self._spec['containers'].index(self._container)}"
        init = "/spec/template/spec/initContainers"
        steps: list[Object] = [{"op": "add", "path": f"{own}/restartPolicy", "value": "Always"}]
        if "initContainers" not in self._spec:
            steps.append({"op": "add", "path": init, "value": []})
        steps.append({"op": "move", "from": own, "path": f"{init}/-"})
        return Remedy(
            f"Make {name} a native sidecar, which is stopped after the other containers: move it "
            "to `initContainers`, with `restartPolicy: Always`.",
            [["patch", self._finding.workload, "--type=json", "-p", json.dumps(steps)]],
        )

    def _exec(self) -> Remedy:
        name = self._finding.container
        text = "Run the server as the container's command, or have the shell `exec` it."
        written = [*self._container.get("command", ()), *self._container.get("args", ())]
        shell, server = self._pod.interior.shells[name]
        *start, script = written if written[:2] == shell[:2] else shell
        parts = _LAST_COMMAND.fullmatch(script.strip())
        is_inline = len(start) == 2 and re.fullmatch(r"-\w*c", start[1])
        if not is_inline or not parts or parts[2].split()[0] not in " ".join(server):
            return Remedy(text)
        changed = {"name": name, "command": [*start, f"{parts[1]}exec {parts[2]}"], "args": None}
        return Remedy(text, [self._pod_patch({"containers": [changed]})])

    def _exit_in_time(self) -> Remedy:
        name = self._finding.container
        pod = self._pod
        had_time = pod.is_elsewhere or pod.kills[name] - pod.signals[name] > SHORT_GRACE_SECONDS
        if had_time and not pod.has_closed_port:
            return Remedy(
                f"Have the program of {name} exit on SIGTERM; PID 1 needs a handler for that. If "
                "it only needs more time, raise `terminationGracePeriodSeconds`."
            )
        grace = self._spec.get("terminationGracePeriodSeconds", 0) + GRACE_SECONDS
        return Remedy(
            "Raise `terminationGracePeriodSeconds`, which includes the time of a `preStop` hook.",
            [self._pod_patch({"terminationGracePeriodSeconds": grace})],
        )

    def _probe(self) -> Remedy:
        port = self._record.ports.get(self._finding.workload)
        containers = self._spec.get("containers") or [{"name": ""}]
        declaring = (
            each for each in containers for one in each.get("ports", ()) if port in one.values()
        )
        container = next(declaring, containers[0])
        old = container.get("readinessProbe", {})
        text = "Add a readiness probe that passes only when the pod can serve."
        if old:
            text = "Its readiness probe passes too soon. Let it check what the requests need."
        path = self._record.paths.get(self._finding.workload)
        if not port or not path:
            return Remedy(text)
        probe: Object = dict.fromkeys(old.keys() & {"exec", "tcpSocket", "grpc"})
        probe |= {"httpGet": {"path": path, "port": port}, "timeoutSeconds": 5}
        changed = {"name": container["name"], "readinessProbe": probe}
        return Remedy(text, [self._pod_patch({"containers": [changed]})])

    def _second_replica(self) -> Remedy:
        patch = _patch(self._finding.workload, {"replicas": 2})
        if autoscaler := self._record.autoscalers.get(self._finding.workload):
            patch = _patch(f"hpa/{autoscaler}", {"minReplicas": 2})
        if self._budgets:
            return Remedy("Run at least two replicas.", [patch])
        text = "Run at least two replicas, with a PodDisruptionBudget."
        return Remedy(text, [patch, *self._budget().patches])

    def _rolling_update(self) -> Remedy:
        strategy = (self._controller or {}).get("spec", {}).get("strategy", {})
        if strategy.get("type") == "Recreate":
            text = "Use the strategy `RollingUpdate` instead of `Recreate`."
        elif strategy.get("rollingUpdate", {}).get("maxUnavailable", 0) not in (0, "0%", "25%"):
            text = "Lower the strategy's `maxUnavailable`."
        else:
            return Remedy("Replace the pods one at a time, and do not delete their workload.")
        changed = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}
        return Remedy(text, [_patch(self._finding.workload, {"strategy": changed})])

    def _spread(self) -> Remedy:
        constraint = {
            "maxSkew": 1,
            "topologyKey": HOSTNAME,
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": self._selector(),
            "matchLabelKeys": ["pod-template-hash"],
        }
        change: Object = {"topologySpreadConstraints": [constraint]}
        text = "Require that the pods spread over the nodes."
        if HOSTNAME in self._spec.get("nodeSelector", ()):
            change["nodeSelector"] = {HOSTNAME: None}
            text = f"Remove the node from `nodeSelector`. {text}"
        elif self._spec.keys() & {"nodeName", "nodeSelector", "affinity"}:
            return Remedy(f"Check that their affinity and selectors allow several nodes. {text}")
        return Remedy(text, [self._pod_patch(change)])

    def _budget(self) -> Remedy:
        names = list(map(meta.name, self._budgets))
        if len(names) > 1:
            return Remedy(f"Let only one of the budgets {', '.join(names)} select these pods.")
        if not names:
            selector = label_selectors.from_object(self._selector())
            name = self._finding.workload.replace("/", "-")
            create = ["create", "pdb", name, f"--selector={selector}", "--max-unavailable=1"]
            return Remedy("Add a PodDisruptionBudget with `maxUnavailable: 1`.", [create])
        patch = _patch(f"pdb/{names[0]}", {"minAvailable": None, "maxUnavailable": 1})
        text = f"Set `maxUnavailable: 1` in the PodDisruptionBudget {names[0]}."
        if len(self._record.ready(self._finding.workload, self._record.began)) == 1:
            second = self._second_replica()
            return Remedy(f"{text} {second.text}", [patch, *second.patches])
        return Remedy(text, [patch])

    def _storage(self) -> Remedy:
        record = self._record
        for old, new in itertools.permutations(self._pods, 2):
            have_overlapped = record.began < new.created < old.gone < NEVER
            shared = old.claims & new.claims
            if record.drill.kind == drills.DRAIN:  # The new pod has waited for a local volume.
                shared -= record.claim_nodes.keys()
            if have_overlapped and shared and record.drill.kind not in drills.ABRUPT:
                return Remedy(
                    f"{old.name} and {new.name} had the claim {min(shared)} at the same time. Use "
                    "a StatefulSet, or for rollouts the strategy `Recreate`.",
                    [_patch(self._finding.workload, {"strategy": _RECREATE})],
                )
        text = (
            "Acknowledge a write only when it is on the pod's volume, and with failover, on a "
            "second replica (synchronous replication)."
        )
        if self._pods and not any(each.claims for each in self._pods):
            text = f"Its pods have no persistent volume, so give them one for their data. {text}"
        return Remedy(text)

    def _unblock(self) -> Remedy:
        """Suggest a remedy for a stuck workload, by comparing its waiting and its Ready pods."""
        record = self._record
        workload = self._finding.workload
        old = record.ready(workload, record.now)
        waiting = [each for each in self._pods if each.deleted == NEVER and each not in old]
        is_surge = record.drill.kind in (drills.ROLLOUT, drills.COMMAND) and bool(old)
        in_place = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
        if is_surge and workload.startswith("deployment/"):
            if any(each.claims & old[0].claims for each in waiting):
                return Remedy(
                    "The new pod cannot start while the old one has their volume. Use the strategy "
                    "`Recreate`, and accept its outage with `--ignore recreate`.",
                    [_patch(workload, {"strategy": _RECREATE})],
                )
            if re.search("Unschedulable|exceeded quota", self._finding.summary):
                text = "There is no room for a further pod. Let the rollout stop an old one first."
                return Remedy(text, [_patch(workload, {"strategy": in_place})])
        if any(each.created < record.began and each.restarts for each in waiting):
            return Remedy(
                "It does not start with what the crash has left in its volumes. Have it remove "
                "stale locks, sockets and PID files, and repair its data, at each start."
            )
        spec = (self._controller or {}).get("spec", {})
        is_ordered = spec.get("podManagementPolicy") == "OrderedReady"
        if is_ordered and 0 < len(waiting) < spec["replicas"] - len(old):
            return Remedy(
                "The next pod is created only when this one is Ready. If it needs its peers for "
                "that, use `podManagementPolicy: Parallel` and `publishNotReadyAddresses`."
            )
        return Remedy("")

    def _selector(self) -> Object:
        return dict(self._controller["spec"]["selector"]) if self._controller else {}

    def _pod_patch(self, change: Object) -> list[str]:
        return _patch(self._finding.workload, {"template": {"spec": change}})


def _patch(name: str, spec: Object) -> list[str]:
    return ["patch", name, "-p", json.dumps({"spec": spec})]


def _find_container(spec: Object, name: str) -> Object:
    return next((each for each in spec.get("containers", ()) if each["name"] == name), {})


def _hook(container: Object) -> Object:
    return dict(container.get("lifecycle", {}).get("preStop", {}))
