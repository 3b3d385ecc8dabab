"""The objects of scenarios. By default, all are called "web" and select `app: web`."""

from functools import partial

from tests import manifests

HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
HOLD = ["example.com/hold"]
WEB = {"app": "web"}
SELECTOR = {"matchLabels": WEB}


def thing(kind, name="web", **fields):
    return {"kind": kind, "metadata": {"name": name}, **fields}


def meta(obj, **metadata):
    return obj | {"metadata": obj["metadata"] | metadata}


def owner(target, version="v1", **more):
    kind, name = target.split("/")
    return {"apiVersion": version, "kind": kind, "name": name, "uid": f"$UID({target})", **more}


def config_map(name, *owners, **metadata):
    return meta(thing("ConfigMap", name), ownerReferences=list(owners), **metadata)


def pod_spec(image="ready:1", cpu=None, container=None, **spec):
    """The image says how the pod behaves.

    `ready:TAG`, `unready:TAG`, `missing:TAG` (it cannot be pulled), `crashing:RESTARTS`,
    or `exit:CODE` (so long ago that a Job need not back off).
    """
    resources = {"resources": {"requests": {"cpu": cpu}}} if cpu else {}
    main = {"name": "main", "image": image, **resources, **(container or {})}
    return {"containers": [main], **spec}


pod = partial(manifests.pod, image="ready:1", labels=WEB)


def template(image="ready:1", **spec):
    return {"metadata": {"labels": WEB}, "spec": pod_spec(image, **spec)}


def _workload(kind, image, pods, **spec):
    return thing(
        kind, spec={"selector": SELECTOR, "template": template(image, **pods or {})} | spec
    )


def deployment(replicas, image="ready:1", pods=None, **spec):
    return _workload("Deployment", image, pods, replicas=replicas, **spec)


def replica_set(replicas, image="ready:1", pods=None, **spec):
    return _workload("ReplicaSet", image, pods, replicas=replicas, **spec)


def replication_controller(replicas, image="ready:1", pods=None, **spec):
    return _workload("ReplicationController", image, pods, replicas=replicas, selector=WEB, **spec)


def stateful_set(replicas, image="ready:1", pods=None, **spec):
    return _workload("StatefulSet", image, pods, replicas=replicas, serviceName="web", **spec)


def daemon_set(image="ready:1", pods=None, **spec):
    return _workload("DaemonSet", image, pods, **spec)


def rolling(**settings):
    return {"type": "RollingUpdate", "rollingUpdate": settings}


def job(image="ready:1", pods=None, **spec):
    pods = {"restartPolicy": "Never"} | (pods or {})
    return thing("Job", spec={"template": template(image, **pods), **spec})


def indexed_job(count, **spec):
    return job(**{"completionMode": "Indexed", "completions": count, "parallelism": count} | spec)


def on_exit(code, action):
    return {"action": action, "onExitCodes": {"operator": "In", "values": [code]}}


def cron_job(image="ready:1", pods=None, **spec):
    jobs = {
        "metadata": {"labels": WEB, "annotations": {"note": "x"}},
        "spec": job(image, pods)["spec"],
    }
    usual = {"schedule": "0 0 1 1 *", "timeZone": "UTC", "suspend": True, "jobTemplate": jobs}
    return thing("CronJob", spec=usual | spec)


def budget(name="web", **spec):
    return thing("PodDisruptionBudget", name, spec={"selector": SELECTOR} | spec)


def autoscaler(low, high):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": low, "maxReplicas": high}
    return thing("HorizontalPodAutoscaler", spec=spec)


def service(name="web", **spec):
    ports = [{"name": "http", "port": 80, "targetPort": 8080}]
    return thing("Service", name, spec={"selector": WEB, "ports": ports} | spec)


def quota(hard, name="limits", **spec):
    return thing("ResourceQuota", name, spec={"hard": hard, **spec})


def storage_class(provisioner="kubernetes.io/no-provisioner", late=False, **fields):
    mode = "WaitForFirstConsumer" if late else "Immediate"
    return thing("StorageClass", "$NS", provisioner=provisioner, volumeBindingMode=mode, **fields)


def volume(name, size="1Gi", on=None, **spec):
    usual = {"capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"]}
    usual["storageClassName"] = "$NS"
    if "csi" not in spec:
        usual["hostPath"] = {"path": "/nonexistent/twin"}
    if on:
        usual["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term(HOST, on)]}}
    return thing("PersistentVolume", f"$NS-{name}", spec=usual | spec)


def csi(handle="one"):
    return {"driver": "$NS.example.com", "volumeHandle": handle}


def claim(name="data", size="1Gi", **spec):
    usual = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    return thing("PersistentVolumeClaim", name, spec=usual | {"storageClassName": "$NS"} | spec)


def claim_ref(name="data"):
    return owner(f"PersistentVolumeClaim/{name}", namespace="$NS")


def uses(name="data"):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]


def reserved_volumes(count):
    """Return a volume for each pod of `stateful_set`."""
    references = [{"namespace": "$NS", "name": f"data-web-{n}"} for n in range(count)]
    return [volume(each["name"], claimRef=each) for each in references]


def term(key, *values, operator="In"):
    return {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}


def required(kind, terms):
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}


def preferred(kind, *terms):
    return {kind: {"preferredDuringSchedulingIgnoredDuringExecution": list(terms)}}


def beside(key=HOST, labels=WEB, **more):
    return {"topologyKey": key, "labelSelector": {"matchLabels": labels}, **more}


def spread(key, **more):
    return [beside(key, maxSkew=1, whenUnsatisfiable="DoNotSchedule") | more]


def priority(name, value, **fields):
    return thing("PriorityClass", f"$NS-{name}", value=value, **fields)


def taint(effect, key="dedicated", **more):
    """The result also serves as a toleration of that taint."""
    return {"key": key, "value": "yes", "effect": effect, **more}


def node(letter, zone="a", room=None, **spec):
    name = f"node-{letter}"
    room = {"cpu": "4", "memory": "8Gi", "pods": "500"} | (room or {})
    ready = [{"type": "Ready", "status": "True"}]
    status = {"capacity": room, "allocatable": room, "conditions": ready}
    return meta(
        thing("Node", name, spec=spec, status=status),
        labels={HOST: name, ZONE: f"zone-{zone}"},
        annotations={"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
    )


def nodes(letters):
    return [node(letter) for letter in letters]


def own_node(letter):
    """Return a node for one scenario. It lacks the labels by which pods are spread."""
    usual = node(letter, room={"cpu": "64", "memory": "1Ti"})
    return meta(usual, name=f"$NS-{letter}", labels={"scenario": "$NS", "letter": letter})


def on_own_nodes(**spec):
    """Return the fields that put a pod on `own_node("a")`, or else on another of its scenario."""
    first = preferred("nodeAffinity", {"weight": 100, "preference": term("letter", "a")})
    return {"nodeSelector": {"scenario": "$NS"}, "affinity": first, **spec}


USUAL_NODES = [
    node(name, zone, {"cpu": "64", "memory": "1Ti"}) for name, zone in ("aa", "ba", "cb")
]

_VERSION = {
    "name": "v1",
    "served": True,
    "storage": True,
    "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
    "subresources": {
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    },
}
DEFINITION = thing(
    "CustomResourceDefinition",
    "widgets.example.com",
    spec={
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [_VERSION],
    },
)
