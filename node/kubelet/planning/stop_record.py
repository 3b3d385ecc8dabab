"""A record, stored in the runtime with each container, of how to stop it. Pure.

A kubelet that has started without an API server does not know its pods' specs, but must still be
able to stop them properly.
"""

import json

from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import pod_spec, restart_policy
from podling.node.kubelet.planning.runtime_status import PodRuntime


def of(pod: Object, spec: Object) -> str:
    """The record of one container; empty if it has no preStop hook and is not a sidecar."""
    record: Object = {}
    if hook := (spec.get("lifecycle") or {}).get("preStop"):
        record |= {"lifecycle": {"preStop": hook}, "ports": spec.get("ports") or []}
    sidecars = [each["name"] for each in pod_spec.init_containers(pod) if pod_spec.is_sidecar(each)]
    if spec["name"] in sidecars:
        record["sidecar"] = sidecars.index(spec["name"])
    return json.dumps(record) if record else ""


def pod_of(runtime: PodRuntime) -> Object:
    """Rebuild enough of a pod from its stop records to stop its running containers."""
    specs = [
        {"name": each.name, **json.loads(each.stop_record or "{}")} for each in runtime.running
    ]
    sidecars = sorted((each for each in specs if "sidecar" in each), key=lambda s: s["sidecar"])
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"namespace": runtime.namespace, "name": runtime.name, "uid": runtime.uid},
        "spec": {
            "initContainers": [
                each | {"restartPolicy": restart_policy.ALWAYS} for each in sidecars
            ],
            "containers": [each for each in specs if "sidecar" not in each],
            "hostNetwork": not (runtime.sandbox and runtime.sandbox.ips),
            "terminationGracePeriodSeconds": max(
                (each.grace_period for each in runtime.running), default=0
            ),
        },
    }
