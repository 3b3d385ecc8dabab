"""Makes the Services and NetworkPolicies that work for both old and new pods during a rollout.
Pure.
"""

import copy

from podling.deploy import checks
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.service_annotations import ALIASES, ALL_PORTS, HOST_PORTS


def service(stored: Object, wanted: Object, old: Object | None, new: Object) -> Object:
    """Return a Service that reaches the pods of both Deployments, `old` and `new`.

    `stored` is the Service as it is now, and `wanted` is the one in the new release.
    """
    both = copy.deepcopy(wanted)
    before, notes = meta.annotations(stored), dict(meta.annotations(wanted))
    names = {one for each in (before, notes) for one in each.get(ALIASES, "").split(",") if one}
    notes |= {ALIASES: ",".join(sorted(names)), HOST_PORTS: before.get(HOST_PORTS, "")}
    both["metadata"]["annotations"] = {name: each for name, each in notes.items() if each}
    if "ports" not in wanted["spec"] or not ("ports" in stored["spec"] or ALL_PORTS in notes):
        # A Service without ports leads to every port of both, but has no address of its own.
        return both | {"spec": {"selector": wanted["spec"]["selector"], "clusterIP": "None"}}
    lost = copy.deepcopy(lost_ports(stored, wanted))
    both["spec"]["ports"] += lost
    moved = checks.named_port(old) if old else 0, checks.named_port(new)
    if all(moved) and any(each["port"] == moved[0] for each in lost):
        for each in both["spec"]["ports"]:
            if each["port"] in moved and each["protocol"] == "TCP":
                each["targetPort"] = checks.MAIN_PORT
    return both


def policy(stored: Object, wanted: Object) -> Object:
    """Return a NetworkPolicy that allows all traffic that the stored or the wanted
    policy allows.
    """
    old, spec = stored["spec"], dict(wanted["spec"])
    spec["ingress"] = [
        *spec["ingress"],
        *(it for it in old["ingress"] if it not in spec["ingress"]),
    ]
    if "egress" not in old:
        spec.pop("egress", None)
        spec["policyTypes"] = ["Ingress"]
    return wanted | {"spec": spec}


def lost_ports(old: Object, new: Object) -> list[Object]:
    """Return the ports that the Service `old` has and the Service `new` lacks."""
    kept = {(each["port"], each["protocol"]) for each in new["spec"].get("ports", ())}
    return [it for it in old["spec"].get("ports", ()) if (it["port"], it["protocol"]) not in kept]
